//! Alarms: while an alarm is set, the store only accepts deletions and compactions.
//!
//! The store sets the *quota alarm* when a write would exceed the quota. This alarm does not belong
//! to a specific member. The store clears it when there is free space again, unless
//! `is_alarm_manual` is set.
//!
//! Clients can set further alarms, each for one member. The store never clears these alarms
//! automatically.

use std::collections::BTreeSet;
use std::mem;

use super::Store;
use crate::error::Error;
use crate::request::{AlarmAction, AlarmMember, AlarmRequest, AlarmType};

/// The largest number of alarms that clients can set. Each alarm belongs to a member, and real
/// clusters have far fewer members than this.
const ALARMS_MAX: usize = 1_000;

impl Store {
    /// Whether an alarm is set.
    pub fn is_full(&self) -> bool {
        self.is_full || self.alarms.len() > 0
    }

    /// All alarms that are set. The result lists the quota alarm as an alarm of the member
    /// `member_id`.
    pub fn alarms(&self, member_id: u64) -> BTreeSet<AlarmMember> {
        let of_quota = AlarmMember {
            member_id,
            alarm: AlarmType::NoSpace.into(),
        };
        let of_quota = self.is_full.then_some(of_quota);
        let of_clients = self.alarms.iter_from(0).copied();
        of_clients.chain(of_quota).collect()
    }

    /// Sets or clears an alarm at the request of a client, and returns this alarm. The
    /// result is empty if the client clears an alarm that was not set.
    pub(super) fn change_alarm(
        &mut self,
        request: &AlarmRequest,
    ) -> Result<BTreeSet<AlarmMember>, Error> {
        let alarm = AlarmMember {
            member_id: request.member_id,
            alarm: request.alarm,
        };
        let place = self.alarms.partition_point(|other| *other < alarm);
        let mut exists = self.alarms.get(place) == Some(&alarm);
        match request.action() {
            AlarmAction::Activate if !exists => {
                if self.alarms.len() >= ALARMS_MAX {
                    return Err(Error::NoSpace);
                }
                self.alarms.insert(place, alarm);
                exists = true;
            }
            AlarmAction::Deactivate => {
                if exists {
                    self.alarms.remove(place);
                }
                // The quota alarm does not belong to a specific member. So a request to clear
                // `NoSpace` clears the quota alarm, whatever member id the request contains.
                if request.alarm() == AlarmType::NoSpace {
                    exists |= mem::take(&mut self.is_full);
                }
            }
            AlarmAction::Get | AlarmAction::Activate => {}
        }
        Ok(exists.then_some(alarm).into_iter().collect())
    }
}
