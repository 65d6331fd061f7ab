//! Tests with full disks and failing disks.

use std::io;
use std::process::Command;

use minikafka_storage::StorageError;
use minikafka_storage::{AppendError, LogConfig, OpenArgs, is_shortage};

use super::{LEADER, NOW, append, batch, open, read_all};

const CHILD: &str = "MINIKAFKA_FULL_DISK_DIR";
const CHILD_WITHOUT_FILES: &str = "MINIKAFKA_NO_FILES_DIR";

/// Runs [`child_appends_until_a_write_fails`] in a process whose files cannot grow beyond 64 KiB. Its writes first
/// become short and then fail.
#[test]
fn full_disk_fails_appends_without_corrupting_the_log() {
    let temp = super::temp_dir();
    let binary = std::env::current_exe().unwrap();
    // An ignored signal stays ignored across exec. So the write fails, and the process is not killed.
    let script = "trap '' XFSZ; ulimit -f 128; exec \"$0\" --exact \
                  failures::child_appends_until_a_write_fails --ignored --nocapture";
    let output =
        Command::new("sh").arg("-c").arg(script).arg(binary).env(CHILD, temp.path()).output().unwrap();
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
    // Every acknowledged record is there, with and without a recovery.
    let dir = temp.path().join("t-0");
    let acknowledged: i64 =
        std::fs::read_to_string(temp.path().join("acknowledged")).unwrap().parse().unwrap();
    for clean_shutdown in [true, false] {
        let (log, report) =
            open(&dir, &LogConfig::default(), OpenArgs { clean_shutdown, ..OpenArgs::new_log(NOW) });
        assert_eq!((log.log_end_offset(), report.torn_bytes), (acknowledged, 0));
        read_all(&log, 0, 1 << 20);
    }
}

#[test]
#[ignore = "run by full_disk_fails_appends_without_corrupting_the_log"]
fn child_appends_until_a_write_fails() {
    let temp = std::path::PathBuf::from(std::env::var_os(CHILD).unwrap());
    let (mut log, _) = open(&temp.join("t-0"), &LogConfig::default(), OpenArgs::new_log(NOW));
    let error = loop {
        match log.append_as_leader(&mut batch(1, 900, NOW), LEADER) {
            Ok(info) => assert_eq!(info.last_offset + 1, log.log_end_offset()),
            Err(error) => break error,
        }
    };
    assert!(matches!(&error, AppendError::Io(e) if e.is_disk_full()), "{error}");
    let end = log.log_end_offset();
    assert!(log.append_as_leader(&mut batch(1, 5000, NOW), LEADER).is_err());
    assert_eq!(log.log_end_offset(), end);
    // Once there is room again, appends continue after the last good batch.
    assert_eq!(append(&mut log, 1, 1).first_offset, end);
    read_all(&log, 0, 1 << 20);
    std::fs::write(temp.join("acknowledged"), (end + 1).to_string()).unwrap();
}

#[test]
fn log_rejects_writes_after_a_failed_sync() {
    let temp = super::temp_dir();
    let (mut log, _) = open(&temp.path().join("t-0"), &LogConfig::default(), OpenArgs::new_log(NOW));
    append(&mut log, 1, 1);
    log.flush(1).unwrap();
    assert_eq!(log.recovery_point(), 1);
    append(&mut log, 1, 1);
    let job = log.prepare_flush(i64::MAX).unwrap().unwrap();
    let failure = StorageError::of("sync", "somewhere")(io::Error::from_raw_os_error(5));
    assert!(log.complete_flush(job, Err(failure)).is_err());
    assert_eq!(log.recovery_point(), 1);
    let error = log.append_as_leader(&mut batch(1, 1, NOW), LEADER).unwrap_err();
    assert!(matches!(error, AppendError::Poisoned(_)), "{error}");
    assert!(log.poisoned().is_some());
    assert!(log.close().is_err(), "no clean stop either");
    assert_eq!(log.read(0, 1000, i64::MAX, true).unwrap().len, batch(1, 1, NOW).len() * 2, "reads go on");
}

#[test]
fn flush_started_before_a_truncation_does_not_advance_the_recovery_point() {
    let temp = super::temp_dir();
    let (mut log, _) = open(&temp.path().join("t-0"), &LogConfig::default(), OpenArgs::new_log(NOW));
    for _ in 0..4 {
        append(&mut log, 1, 1);
    }
    let job = log.prepare_flush(i64::MAX).unwrap().unwrap();
    assert!(log.truncate_to(2).unwrap().is_empty());
    for _ in 0..4 {
        append(&mut log, 1, 1);
    }
    let result = job.run();
    log.complete_flush(job, result).unwrap();
    assert_eq!(log.recovery_point(), 0);
    log.flush(i64::MAX).unwrap();
    assert_eq!(log.recovery_point(), 6);
    assert!(log.prepare_flush(i64::MAX).unwrap().is_none());
}

/// During the flush the log moves to another directory, and its old folder is removed.
#[test]
fn moved_replica_ignores_a_failed_flush_of_its_old_log() {
    let temp = super::temp_dir();
    let [old, new] = ["a", "b"].map(|dir| temp.path().join(dir).join("t-0"));
    let [mut before, mut log] = [&old, &new].map(|dir| {
        std::fs::create_dir(dir.parent().unwrap()).unwrap();
        let (mut log, _) = open(dir, &LogConfig::default(), OpenArgs::new_log(NOW));
        append(&mut log, 1, 1);
        log
    });
    let job = before.prepare_flush(i64::MAX).unwrap().unwrap();
    std::fs::remove_dir_all(&old).unwrap();
    let result = job.run();
    assert!(result.is_err());
    log.complete_flush(job, result).unwrap();
    assert_eq!((log.recovery_point(), log.poisoned()), (0, None));
}

/// Runs [`child_runs_out_of_file_descriptors`] in its own process, because it uses up all file descriptors.
#[test]
fn log_stays_usable_after_running_out_of_file_descriptors() {
    let temp = super::temp_dir();
    let script = "ulimit -n 64; exec \"$0\" --exact \
                  failures::child_runs_out_of_file_descriptors --ignored --nocapture --test-threads 1";
    let mut command = Command::new("sh");
    command.arg("-c").arg(script).arg(std::env::current_exe().unwrap());
    let output = command.env(CHILD_WITHOUT_FILES, temp.path()).output().unwrap();
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
}

#[test]
#[ignore = "run by log_stays_usable_after_running_out_of_file_descriptors"]
fn child_runs_out_of_file_descriptors() {
    let dir = std::path::PathBuf::from(std::env::var_os(CHILD_WITHOUT_FILES).unwrap()).join("t-0");
    let config = LogConfig { segment_bytes: 4000, ..LogConfig::default() };
    let (mut log, _) = open(&dir, &config, OpenArgs::new_log(NOW));
    append(&mut log, 1, 3000);
    let next_leader = minikafka_storage::AppendArgs { leader_epoch: LEADER.leader_epoch + 1, ..LEADER };
    let take_all = || std::iter::from_fn(|| std::fs::File::open("/dev/null").ok()).collect::<Vec<_>>();

    let taken = take_all();
    let error = log.append_as_leader(&mut batch(1, 3000, NOW), LEADER).unwrap_err();
    assert!(is_shortage(&error), "{error}");
    append(&mut log, 1, 1);
    assert_eq!(log.log_end_offset(), 2, "appends that need no new file still work");
    let error = log.append_as_leader(&mut batch(1, 1, NOW), next_leader).unwrap_err();
    assert!(is_shortage(&error), "the epoch cannot be written: {error}");
    drop(taken);
    log.append_as_leader(&mut batch(1, 1, NOW), next_leader).unwrap();
    log.append_as_leader(&mut batch(1, 3000, NOW), next_leader).unwrap();

    let job = log.prepare_flush(i64::MAX).unwrap().unwrap();
    let taken = take_all();
    let result = job.run();
    assert!(is_shortage(&log.complete_flush(job, result).unwrap_err()));
    drop(taken);
    log.flush(i64::MAX).unwrap();
    assert_eq!((log.recovery_point(), log.poisoned()), (4, None));
    log.append_as_leader(&mut batch(1, 1, NOW), next_leader).unwrap();
    drop(log);

    // If there were a partial segment in the folder, the log would end there.
    let (log, report) = open(&dir, &config, OpenArgs::new_log(NOW));
    assert_eq!((log.log_end_offset(), report.torn_bytes), (5, 0));
    let epochs = std::fs::read_to_string(dir.join("leader-epoch-checkpoint")).unwrap();
    assert!(epochs.contains(&format!("{} 2", next_leader.leader_epoch)), "{epochs}");
    read_all(&log, 0, 1 << 20);
}
