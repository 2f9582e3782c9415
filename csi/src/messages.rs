//! The fields that this plugin uses of the [CSI specification](https://github.com/container-storage-interface/spec), version 1, and of
//! the kubelet's plugin registration. Protobuf skips all others, so secrets are never even decoded.
//!
//! Sizes are unsigned here. The specification forbids negative ones, and the others have the same encoding.

use std::collections::BTreeMap;

use prost::Message;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Registration {
    #[prost(string, tag = "1")]
    pub kind: String,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "4")]
    pub supported_versions: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RegistrationStatus {
    #[prost(bool, tag = "1")]
    pub registered: bool,
    #[prost(string, tag = "2")]
    pub error: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct PluginInfo {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub version: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct NodeInfo {
    #[prost(string, tag = "1")]
    pub node_id: String,
    #[prost(uint64, tag = "2")]
    pub max_volumes: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Capabilities {
    #[prost(message, repeated, tag = "1")]
    pub capabilities: Vec<Capability>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Capability {
    #[prost(message, optional, tag = "1")]
    pub rpc: Option<Rpc>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Rpc {
    #[prost(int32, tag = "1")]
    pub kind: i32,
}

impl Rpc {
    pub const STAGE_UNSTAGE_VOLUME: i32 = 1;
    pub const GET_VOLUME_STATS: i32 = 2;
    pub const EXPAND_VOLUME: i32 = 3;
    pub const SINGLE_NODE_MULTI_WRITER: i32 = 5;
}

/// A `VolumeCapability`. One without `mount` is that of a raw block volume.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Access {
    #[prost(message, optional, tag = "2")]
    pub mount: Option<Mount>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Mount {
    #[prost(string, tag = "1")]
    pub fs_type: String,
    #[prost(string, repeated, tag = "2")]
    pub flags: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Stage {
    #[prost(string, tag = "1")]
    pub volume: String,
    #[prost(btree_map = "string, string", tag = "2")]
    pub attachment: BTreeMap<String, String>,
    #[prost(string, tag = "3")]
    pub staging_path: String,
    #[prost(message, optional, tag = "4")]
    pub access: Option<Access>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Publish {
    #[prost(string, tag = "1")]
    pub volume: String,
    #[prost(btree_map = "string, string", tag = "2")]
    pub attachment: BTreeMap<String, String>,
    #[prost(string, tag = "3")]
    pub staging_path: String,
    #[prost(string, tag = "4")]
    pub target_path: String,
    #[prost(message, optional, tag = "5")]
    pub access: Option<Access>,
    #[prost(bool, tag = "6")]
    pub read_only: bool,
}

/// The request to unstage a volume, to unpublish it, or for its statistics.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct VolumeAt {
    #[prost(string, tag = "1")]
    pub volume: String,
    #[prost(string, tag = "2")]
    pub path: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Expand {
    #[prost(string, tag = "1")]
    pub volume: String,
    #[prost(string, tag = "2")]
    pub path: String,
    #[prost(message, optional, tag = "3")]
    pub size: Option<Size>,
    #[prost(string, tag = "4")]
    pub staging_path: String,
}

/// A `CapacityRange`, or the response to an expansion.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Size {
    #[prost(uint64, tag = "1")]
    pub bytes: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Stats {
    #[prost(message, repeated, tag = "1")]
    pub usage: Vec<Usage>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Usage {
    #[prost(uint64, tag = "1")]
    pub available: u64,
    #[prost(uint64, tag = "2")]
    pub total: u64,
    #[prost(uint64, tag = "3")]
    pub used: u64,
    #[prost(int32, tag = "4")]
    pub unit: i32,
}

impl Usage {
    pub const BYTES: i32 = 1;
    pub const INODES: i32 = 2;
}
