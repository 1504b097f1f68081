//! Exchange: what all routes use to read a request and to write its answer.

pub(crate) mod answer;
pub(crate) mod ask;
pub(crate) mod body;
pub(crate) mod building;
pub(crate) mod etag;
pub(crate) mod extract;
pub(crate) mod few;
pub(crate) mod flat;
pub(crate) mod in_flight;
pub(crate) mod key_pager;
pub(crate) mod key_text;
pub(crate) mod listing;
pub(crate) mod octets;
pub(crate) mod openapi;
pub(crate) mod paging;
pub(crate) mod refusal;
pub(crate) mod target;
