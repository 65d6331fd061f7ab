//! What the simulated disk keeps and loses. A disk that kept too much would let a wrong product pass.

use std::collections::BTreeSet;

use super::*;

fn sync(disk: &mut Disk, path: &str) -> Result<(), Errno> {
    disk.sync(Some(disk.find(path).unwrap()), disk.latest_change())
}

/// A disk with the file `a`, whose name and content are durable.
fn disk_with(content: &[u8]) -> (Disk, Inode) {
    let mut disk = Disk::new();
    let file = disk.create("a", false).unwrap();
    disk.write(file, 0, content).unwrap();
    disk.sync(None, disk.latest_change()).unwrap();
    (disk, file)
}

/// Every state that `look` finds after a power loss, over many seeds.
fn outcomes<T: Ord>(prepare: impl Fn() -> Disk, look: impl Fn(&Disk) -> T) -> BTreeSet<T> {
    let outcome = |seed| {
        let mut disk = prepare();
        disk.lose_power(PowerLoss::AnythingMaySurvive, &mut Random::new(seed));
        look(&disk)
    };
    (0..500).map(outcome).collect()
}

fn names(disk: &Disk) -> String {
    disk.list(ROOT).into_iter().map(|(name, _)| name).collect()
}

#[test]
fn unsynced_sectors_can_be_lost_in_any_order_and_synced_ones_cannot() {
    let prepare = || {
        let (mut disk, file) = disk_with(&[1; 512]);
        disk.write(file, 512, &[2; 1024]).unwrap();
        disk
    };
    let first_of_each_sector = |disk: &Disk| disk.bytes(1).iter().step_by(512).copied().collect::<Vec<u8>>();

    let expected = [vec![1], vec![1, 2], vec![1, 0, 0], vec![1, 0, 2], vec![1, 2, 0], vec![1, 2, 2]];
    assert_eq!(outcomes(prepare, first_of_each_sector), expected.into());
}

#[test]
fn unsynced_truncation_can_be_undone() {
    let prepare = || {
        let (mut disk, file) = disk_with(b"old");
        disk.resize(file, 1).unwrap();
        disk
    };
    assert_eq!(outcomes(prepare, |disk| disk.bytes(1).len()), [1, 3].into());
}

#[test]
fn syncing_a_file_does_not_make_its_name_durable() {
    let prepare = |synced: &'static str| {
        move || {
            let mut disk = Disk::new();
            disk.create("a", false).unwrap();
            sync(&mut disk, synced).unwrap();
            disk
        }
    };
    assert_eq!(outcomes(prepare("a"), names), ["", "a"].map(String::from).into());
    assert_eq!(outcomes(prepare(""), names), ["a".to_owned()].into());
}

#[test]
fn renames_are_atomic_and_only_changes_of_the_same_name_keep_their_order() {
    let prepare = || {
        let (mut disk, _) = disk_with(b"");
        disk.rename("a", "b").unwrap();
        disk.create("a", false).unwrap();
        disk.create("c", false).unwrap();
        disk
    };
    assert_eq!(outcomes(prepare, names), ["a", "b", "ab", "ac", "bc", "abc"].map(String::from).into());
}

#[test]
fn sync_does_not_cover_a_write_that_came_after_it_began() {
    let (mut disk, file) = disk_with(b"a");
    let began = disk.latest_change();
    disk.write(file, 1, b"b").unwrap();
    disk.sync(Some(file), began).unwrap();

    disk.lose_power(PowerLoss::NothingSurvives, &mut Random::new(0));
    assert_eq!(disk.bytes(file), b"a");
}

#[test]
fn data_of_a_failed_sync_stays_readable_but_no_later_sync_writes_it() {
    let (mut disk, file) = disk_with(b"a");
    disk.write(file, 1, b"b").unwrap();
    disk.failing_sync = Some(0);
    assert_eq!((sync(&mut disk, "a"), sync(&mut disk, "a")), (Err(Errno::IO), Ok(())));
    assert_eq!(disk.bytes(file), b"ab");

    disk.evict(file, 0..1);
    assert_eq!(disk.bytes(file), b"ab");
    disk.evict(file, 0..2);
    assert_eq!(disk.bytes(file), b"a\0");
}

#[test]
fn full_disk_takes_part_of_a_write_and_then_fails() {
    let (mut disk, file) = disk_with(b"abc");
    disk.capacity = 5;
    assert_eq!(disk.write(file, 3, b"defg"), Ok(2));
    assert_eq!(disk.write(file, 5, b"fg"), Err(Errno::NOSPC));
    assert_eq!(disk.write(file, 0, b"ABCDE"), Ok(5));
}

#[test]
fn removal_can_survive_without_the_creation_of_the_file_that_replaces_it() {
    let (mut disk, _) = disk_with(b"old");
    disk.create("b", false).unwrap();
    disk.remove("a", false).unwrap();

    disk.lose_power(PowerLoss::RemovalsSurvive, &mut Random::new(0));

    assert_eq!(disk.files(), []);
}
