//! The faults that a seed of a cluster can enable. `cluster::faults` injects them.

macro_rules! faults {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Fault {
            $($(#[$doc])* $name,)+
        }

        impl Fault {
            pub(crate) const ALL: &[Fault] = &[$(Fault::$name,)+];

            /// The name on the command line.
            pub(crate) fn name(self) -> &'static str {
                match self { $(Fault::$name => $text,)+ }
            }
        }
    };
}

faults! {
    Kill = "kill",
    KillAll = "kill-all",
    PowerLoss = "power-loss",
    /// Unless every write is synced, this may lose acknowledged records.
    PowerLossOfAll = "power-loss-of-all",
    KillAllAndPowerLossOfOne = "kill-all-and-power-loss-of-one",
    Restart = "restart",
    RollingRestart = "rolling-restart",
    Freeze = "freeze",
    Partition = "partition",
    ResetConnections = "reset-connections",
    ClockJump = "clock-jump",
    FullDisk = "full-disk",
    FailedSync = "failed-sync",
    FailedDisk = "failed-disk",
    StalledDisk = "stalled-disk",
    OutOfDescriptors = "out-of-descriptors",
    /// No fault, but it makes some changes durable and not the later ones.
    Writeback = "writeback",
    ReplaceDisk = "replace-disk",
    Corruption = "corruption",
    RemoveOldestSegments = "remove-oldest-segments",
    Reassignment = "reassignment",
    MoveReplica = "move-replica",
    PreferredElection = "preferred-election",
    DeleteRecords = "delete-records",
}
