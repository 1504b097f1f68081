//! Manager: the program that embed.py builds. Its only dependency is `dui`.

use dui::{Config, Event, Server, services::Definition};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = Config::new().name("emma".parse()?).data_dir("data").dns_port(8600);
    let config = config.tls_cert("tls/server.pem").tls_key("tls/server.key");
    dui::runtime()?.block_on(async {
        let server = Server::start(config).await?;
        let (me, mut events) = (server.member().await?.id, server.events());
        let _web = server.services().hold(Definition::new("web", 8080)).await?;
        while let Some(event) = events.next().await {
            if matches!(event, Event::Leader(id) if id != me) {
                let ttl = std::time::Duration::from_secs(10);
                let lock = server.consistent().lock("job", ttl).await?;
                lock.put("report", "by a follower").await?;
            }
        }
        Ok(server.shutdown().await?)
    })
}
