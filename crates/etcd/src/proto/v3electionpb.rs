//! V3electionpb: the messages of the service `Election`.

use dui_node::service::Place;
use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LeaderRequest {
    /// The name of the election.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) name: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ResignRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) leader: Option<Place>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ProclaimRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) leader: Option<Place>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}
