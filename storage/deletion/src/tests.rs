use std::path::Path;

use super::Deletion::*;

#[test]
fn files_with_records_need_a_reason_of_their_own() {
    let is_removable = |name: &str| NoRecords { path: &Path::new("/data/t-0").join(name) }.is_safe();
    let segment = "00000000000000000042";
    for suffix in [".index", ".snapshot", ".log.deleted", ".log.cleaned", ".log.tmp", ".index.swap"] {
        assert!(is_removable(&format!("{segment}{suffix}")), "{suffix}");
    }
    for name in [&format!("{segment}.log"), &format!("{segment}.log.swap"), "wal-07.log", "snapshot-1-1-1.snapshot"] {
        assert!(!is_removable(name), "{name}");
    }
    assert!(!Renamed { path: Path::new("/data-delete/t-0") }.is_safe());
    assert!(UnfinishedCopy { path: Path::new("/data/t-0.1-future/0.log") }.is_safe());
    assert!(!UnfinishedCopy { path: Path::new("/data-future/t-0/0.log") }.is_safe());
}

#[test]
fn committed_records_are_truncated_only_after_an_unclean_election() {
    let diverged = |from, is_follower, may_be_unclean| Diverged {
        from,
        high_watermark: 5,
        is_follower,
        may_be_unclean,
        is_empty: false,
    };
    assert!(diverged(5, true, false).is_safe() && diverged(4, true, true).is_safe());
    assert!(!diverged(4, true, false).is_safe() && !diverged(5, false, true).is_safe());
    assert!(
        Diverged { from: 0, high_watermark: 5, is_follower: true, may_be_unclean: false, is_empty: true }.is_safe()
    );
    assert!(Imported { has_changed: false, accepts_loss: false }.is_safe());
    assert!(!Imported { has_changed: true, accepts_loss: false }.is_safe());
    assert!(MetadataConflict { from: 0, committed: None }.is_safe());
    assert!(!MetadataConflict { from: 5, committed: Some(5) }.is_safe());
}

#[test]
fn only_the_leader_expires_records_and_only_those_that_are_committed_and_backed_up() {
    let expired = |below, kept_from, is_leader| Expired {
        below,
        high_watermark: 5,
        is_leader,
        has_delete_policy: true,
        kept_from,
    };
    assert!(expired(5, 5, true).is_safe());
    assert!(![expired(6, 9, true), expired(5, 4, true), expired(5, 5, false)].iter().any(|expired| expired.is_safe()));
    assert!(!Evicted { below: 5, high_watermark: 9, uploaded_below: 4 }.is_safe());
}

#[test]
fn mirror_deletes_only_what_its_source_has_deleted() {
    let follow = |below, source_start, is_mirrored, is_protected| {
        Mirrored { below, high_watermark: 5, source_start, is_mirrored, is_protected }.is_safe()
    };
    assert!(follow(5, 5, true, false));
    assert!(!follow(5, 4, true, false) && !follow(6, 9, true, false));
    assert!(!follow(5, 5, false, false) && !follow(5, 5, true, true));
}
