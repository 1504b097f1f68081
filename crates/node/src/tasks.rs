//! Tasks: the background work of a node beside its two event loops, by name. Each ends with the node.
//!
//! The crate `dui` lists the work of the layers above in its own `tasks`.

use dui_core::{NodeId, Role};

use crate::handle::Handle;
use crate::host::sizing::Needs;
use crate::own::{managers_keys, own_keys, own_tags};
use crate::rpc::RpcServer;
use crate::{health, managers, service};

pub(crate) fn start(node: &Handle, me: NodeId, rpc: &RpcServer, needs: Option<Needs>) {
    let (options, duty, node) = (&node.kit.options, |work| node.duty(work), || node.clone());
    let mut tasks = vec![
        duty("answer other nodes").serve(service::serve(node().service(), rpc.links())),
        duty("count its clients").serve(service::top::answer(node())),
        duty("judge its health").serve(health::watch(node())),
        duty("follow the leader").serve(managers::follow_leader(node())),
        duty("publish its tags").tend(|it| own_tags::keep(node(), it, options.tags.clone())),
        duty("name its keys").serve(managers_keys::tell(node())),
    ];
    tasks.extend(needs.map(|it| duty("check its host").once(it.check())));
    if options.keys.primary().is_some() {
        tasks.push(duty("publish its fingerprints").tend(|it| own_keys::keep(node(), it)));
    }
    if options.role == Role::Manager {
        tasks.extend([
            duty("find a manager with the API").once(managers::serving::seek_heirs(node(), me)),
            duty("test its links").serve(health::test_own_links(node(), me)),
            duty("survey the zones").once(managers::zones::survey(node(), me)),
            duty("roll out tokens and keys").tend(|it| service::roster::roll_out(node(), it, me)),
        ]);
    }
    if let Some(rpc) = node().rpc {
        tasks.extend([
            duty("find a way to the leader").serve(service::find_ways(node(), rpc.clone())),
            duty("report to the leader").serve(health::ring(node(), rpc.clone())),
            duty("visit the members").serve(health::patrol(node(), rpc, me)),
        ]);
    }
    for task in tasks {
        tokio::spawn(task.run());
    }
}
