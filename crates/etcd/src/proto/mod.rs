//! Proto: the messages of etcd's API that the crate `dui-kv` does not define.
//!
//! The `.proto` files in this folder define the messages. The modules and types have the
//! names that `prost-build` would give them. `etcd.bin` contains the same definitions for
//! the JSON gateway. A test of `xtask` creates `etcd.bin`.

pub(crate) mod etcdserverpb;
pub(crate) mod v3electionpb;
pub(crate) mod v3lockpb;
