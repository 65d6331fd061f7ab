//! Undoes a write that reached the topic after the state that it was decided on had changed.
//!
//! The replay skips such a write, but compaction would keep it in place of the earlier records with the same
//! keys. So whoever reads it stores the current values of those keys again. Until the next write, it is in
//! the active segment, which is never compacted.

use super::{State, decode};
use crate::record::{HIGHEST_ID_SUBJECT, Key, ModeValue, Record, SchemaValue, deletion_up_to};

/// A repair is split into batches of about this size, to stay below `max.message.bytes`.
const BATCH_BYTES: usize = 512 * 1024;

impl State {
    /// Notes that the last record with this key does not count.
    pub(crate) fn skip(&mut self, key_bytes: &[u8], value: Option<&[u8]>) {
        let Ok(key) = decode::<Key>(key_bytes) else { return };

        // Its id may also be that of an acknowledged schema. That id must stay taken, and must keep its
        // meaning in a copy of the topic, where nothing is skipped.
        if let Some(Ok(SchemaValue { id, .. })) = value.map(decode) {
            self.ids.highest = self.ids.highest.max(id);
            let owner = self.uses(id).next().map(|version| version.key());
            self.overwritten.extend(owner);
        }

        // The subject's earlier deletion is repaired by marking each of its versions.
        if let Key::DeleteSubject { subject } = &key {
            let deleted = self.versions(subject).filter(|version| version.is_deleted);
            self.overwritten.extend(deleted.map(|version| version.key()).collect::<Vec<_>>());
        }
        self.overwritten.insert(key);
    }

    /// The next batch of records that must be written before any change. It is empty if nothing was skipped.
    pub(crate) fn repairs(&self) -> Vec<Record> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        for record in self.overwritten.iter().map(|key| self.current_record(key)) {
            bytes += record.key.len() + record.value.as_ref().map_or(0, Vec::len);
            if bytes > BATCH_BYTES && !records.is_empty() {
                break;
            }
            records.push(record);
        }
        records
    }

    fn current_record(&self, key: &Key) -> Record {
        let stored = match key {
            Key::Schema { subject, version } => self.version(subject, *version).map(|found| found.record()),
            Key::Config { subject } => self.configs.get(subject).map(|config| key.with(config)),
            Key::Mode { subject } => {
                self.modes.get(subject).map(|&mode| key.with(&ModeValue { subject: subject.clone(), mode }))
            }
            Key::DeleteSubject { subject } if subject == HIGHEST_ID_SUBJECT => {
                Some(deletion_up_to(subject, self.highest_id()))
            }
            Key::DeleteSubject { .. } | Key::ClearSubject { .. } | Key::Noop {} => None,
        };
        stored.unwrap_or_else(|| Record { key: key.encode(), value: None })
    }
}
