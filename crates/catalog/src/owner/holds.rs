//! Holds: instances that last as long as a program keeps them. Equal holds share one.

use dui_core::Mono;

use super::{Origin, Owner, Refused, Serial};
use crate::definition::Definition;
use crate::record::Slot;

impl Owner {
    /// Registers an instance for a holder that shares it with no other.
    #[doc(hidden)]
    pub fn hold_alone(&mut self, now: Mono, definition: Definition) -> Result<Serial, Refused> {
        let id = definition.id();
        if let Some(slot) = self.slots.get(&id) {
            self.check_free(*slot)?;
        }
        let serial = self.register(now, definition, Origin::Holder)?;
        self.edit(self.slots[&id], |own| own.is_alone = true);
        Ok(serial)
    }

    /// Removes an instance whose last holder has let go, unless it was registered again.
    pub fn release(&mut self, id: &str, serial: Serial) {
        if self.get(id).is_some_and(|it| it.serial == serial) {
            let slot = self.slots[id];
            self.edit(slot, |own| own.holders = own.holders.saturating_sub(1));
            if self.own[&slot].holders == 0 {
                self.end(slot, "its holder has let go");
            }
        }
    }

    /// Whether a holder of this definition can join those in the slot.
    pub(super) fn is_shared(&self, slot: Slot, definition: &Definition) -> bool {
        let own = &self.own[&slot];
        own.registered.origin == Origin::Holder
            && !own.is_alone
            && *own.registered.definition == *definition
    }
}
