//! Files: reads the services and checks in the JSON files of a Consul agent.

use dui_services::catalog::{Check, Definition};

use super::registration::{Fields, definition, single_check};

/// What the files of one directory define.
#[derive(Debug, Default)]
pub struct ConsulFiles {
    instances: Vec<Definition>,
    /// The checks that name an instance. That can be in a later file.
    checks: Vec<(String, Check)>,
}

impl ConsulFiles {
    /// Reads a file. The agent's own settings are ignored.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn add(&mut self, text: &str) -> Result<(), String> {
        let mut file = Fields::of(serde_json::from_str(text).map_err(|why| why.to_string())?);
        for service in file.objects(["service", "services"])? {
            self.push(definition(service)?)?;
        }
        for check in file.objects(["check", "checks"])? {
            match single_check(check)? {
                (Some(instance), check) => self.checks.push((instance, check)),
                (None, check) => self.push(Definition::of_node(check))?,
            }
        }
        Ok(())
    }

    /// The definitions for the node's configuration.
    ///
    /// # Errors
    /// What is wrong with a check that names an instance.
    pub fn finish(mut self) -> Result<Vec<Definition>, String> {
        for (id, check) in self.checks {
            let of = self.instances.iter_mut().find(|it| it.id() == id);
            let of = of.ok_or_else(|| {
                format!("a check is for the service {id:?}, which no file defines")
            })?;
            of.add_check(check);
            of.validate().map_err(|why| format!("{id:?}: {why}"))?;
        }
        // An instance stays while it is in a file.
        let checks = self.instances.iter_mut().flat_map(|it| &mut it.checks);
        checks.for_each(|it| it.deregister_after = None);
        Ok(self.instances)
    }

    fn push(&mut self, it: Definition) -> Result<(), String> {
        let id = it.id();
        it.validate_own()
            .map_err(|why| format!("{:?}: {why}", id.trim()))?;
        if self.instances.iter().any(|earlier| earlier.id() == id) {
            return Err(format!("the id {:?} is defined twice", id.trim()));
        }
        self.instances.push(it);
        Ok(())
    }
}
