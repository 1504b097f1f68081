//! Alarms: while an alarm is set, the store only accepts deletions and compactions.
//!
//! The store itself sets the quota alarm. This alarm does not belong to a specific member.
//! The setting `is_alarm_manual` decides whether the store also clears this alarm when it
//! has free space again. Clients can set further alarms, each for one member. Only a client
//! can clear those alarms.

use std::collections::BTreeSet;
use std::mem;

use super::Store;
use crate::error::Error;
use crate::request::{AlarmAction, AlarmMember, AlarmRequest, AlarmType};

/// The largest number of alarms that clients can set. Clusters have far fewer members.
const ALARMS_MAX: usize = 1_000;

impl Store {
    /// Whether an alarm is set.
    pub fn is_full(&self) -> bool {
        self.is_full || self.alarms.len() > 0
    }

    /// All alarms that are set. The quota alarm is shown as an alarm of `member_id`.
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
                // The quota alarm belongs to no member. So it is also cleared when a client
                // clears the `NoSpace` alarm of any member.
                if request.alarm() == AlarmType::NoSpace {
                    exists |= mem::take(&mut self.is_full);
                }
            }
            AlarmAction::Get | AlarmAction::Activate => {}
        }
        Ok(exists.then_some(alarm).into_iter().collect())
    }
}
