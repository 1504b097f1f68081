//! Argument: turns the value of a setting into the argument of its method of [`dui::Config`].

use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use dui::services::Subnet;
use dui::{ClusterName, Level, NodeName, PeerPlace, Place, Provider, Role};
use dui_node::Tags;

use super::etcd::{
    BackupInterval, CertificateLife, ClientUrl, MinVersion, ProgressInterval, RequestBytes, TxnOps,
};
use super::service::{Datacenter, Zone};
use super::value::{
    AdvertiseAddress, Ahead, AlarmClears, BindAddress, Compaction, Discovery, Expected, Life,
    PortNumber, Quota, SharedPort, Size, Tagged, Voters,
};

pub(super) trait Argument {
    type Plain;

    /// `None` if the setting has no value.
    fn plain(self) -> Option<Self::Plain>;
}

impl<T: Argument> Argument for Option<T> {
    type Plain = T::Plain;

    fn plain(self) -> Option<T::Plain> {
        self?.plain()
    }
}

macro_rules! arguments {
    ($($($type:ty),+ => $plain:ty, |$it:ident| $value:expr;)+) => {$($(
        impl Argument for $type {
            type Plain = $plain;

            fn plain(self) -> Option<$plain> {
                let $it = self;
                $value.into()
            }
        }
    )+)+};
}

arguments! {
    bool, Duration, IpAddr, PathBuf, Vec<PeerPlace>, Vec<String>, Vec<Subnet> => Self, |it| it;
    ClusterName, Level, NodeName, Role => Self, |it| it;
    Ahead, BackupInterval, CertificateLife, Life, ProgressInterval => Duration, |it| it.0;
    AdvertiseAddress, BindAddress => Place, |it| it.0;
    ClientUrl, Datacenter, Zone => String, |it| it.0;
    RequestBytes, TxnOps, Voters => usize, |it| it.0;
    Quota, Size => u64, |it| it.0;
    Expected => u32, |it| it.0;
    NonZeroU32 => u32, |it| it.get();
    PortNumber => u16, |it| it.0;
    SharedPort => u16, |it| it.0.get();
    Discovery => Vec<Provider>, |it| it.0;
    Tagged => Tags, |it| it.0;
    AlarmClears => bool, |it| it == Self::Manual;
    Compaction => bool, |it| it == Self::Auto;
    MinVersion => bool, |it| it == Self::Tls12;
}
