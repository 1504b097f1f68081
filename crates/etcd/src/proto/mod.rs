//! Proto: the messages of etcd's API that the crate `dui-kv` does not define.
//!
//! Each module has the name of a package in etcd's gRPC paths. `gateway::shapes` has the names of
//! the fields in JSON.

pub(crate) mod etcdserverpb;
pub(crate) mod v3electionpb;
pub(crate) mod v3lockpb;
