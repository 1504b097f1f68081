//! Tasks: the background work of a node beside its two event loops, by name. Each ends with the node.
//!
//! The crate `dui` lists the work of the layers above in its own `tasks`.

use dui_core::{NodeId, Role};
use tokio::spawn;

use crate::handle::Handle;
use crate::host::sizing::Needs;
use crate::own::{managers_keys, own_keys, own_tags};
use crate::rpc::RpcServer;
use crate::{health, managers, service};

pub(crate) fn start(node: &Handle, me: NodeId, rpc: &RpcServer, needs: Option<Needs>) {
    let (options, node) = (&node.kit.options, || node.clone());
    spawn(service::serve(node().service(), rpc.links()));
    spawn(service::top::answer(node()));
    spawn(health::watch(node()));
    spawn(managers::follow_leader(node()));
    if let Some(needs) = needs {
        spawn(needs.check());
    }
    spawn(own_tags::keep(node(), options.tags.clone()));
    if options.role == Role::Manager {
        spawn(managers::serving::seek_heirs(node(), me));
        spawn(managers::zones::survey(node(), me));
        spawn(service::roster::roll_out(node(), me));
    }
    spawn(managers_keys::tell(node()));
    if options.keys.primary().is_some() {
        spawn(own_keys::keep(node()));
    }
}
