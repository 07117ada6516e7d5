//! The subsets of a node's facts that are sent to other nodes. Each converts to [`NodeFacts`], with defaults for the
//! omitted fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::facts::{Address, HostKey, NodeFacts, PveVersion};

macro_rules! excerpt {
    ($(#[$doc:meta])* $name:ident { $($(#[$serde:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Deserialize, Serialize)]
        pub struct $name {
            $(#[doc = concat!("[`NodeFacts::", stringify!($field), "`].")] $(#[$serde])* pub $field: $type,)*
        }

        impl From<NodeFacts> for $name {
            fn from(facts: NodeFacts) -> Self {
                Self { $($field: facts.$field,)* }
            }
        }

        impl From<$name> for NodeFacts {
            fn from(excerpt: $name) -> Self {
                Self { $($field: excerpt.$field,)* ..Self::default() }
            }
        }
    };
}

excerpt! {
    /// The names, addresses and public host keys needed for /etc/hosts and known_hosts.
    PublicFacts {
        node: String,
        hostname: String,
        addresses: Vec<Address>,
        name_addresses: Vec<String>,
        host_keys: Vec<HostKey>,
    }
}

excerpt! {
    /// The facts that the preflight checks compare between nodes.
    ComparedFacts {
        node: String,
        machine_id: Option<String>,
        version: Option<PveVersion>,
        addresses: Vec<Address>,
        host_keys: Vec<HostKey>,
        #[serde(default)]
        forced_keys: BTreeMap<String, u32>,
    }
}

excerpt! {
    /// The facts with which `pve_cluster_create` plans a node's join.
    JoiningFacts {
        node: String,
        version: Option<PveVersion>,
        addresses: Vec<Address>,
        name_addresses: Vec<String>,
        #[serde(deserialize_with = "crate::host_key::deserialize_valid")]
        host_keys: Vec<HostKey>,
    }
}
