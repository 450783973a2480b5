//! Keeps a record in step with copies whose folders are renamed.

use std::path::{Path, PathBuf};

use crate::state::{OrderStage, Record};
use renew_base::sys::disk::folders;

/// Gives each copy that has arrived at its `moving_to` that path, wherever the `record` names it.
pub fn follow_moved_copies(record: &mut Record) {
    let mut moves = Vec::new();
    for copy in &mut record.data.copies {
        let has_arrived =
            |to: &mut PathBuf| folders::inode(to).is_some() && folders::inode(&copy.path).is_none();
        if let Some(to) = copy.moving_to.take_if(has_arrived) {
            copy.readable_by = None;
            moves.push((std::mem::replace(&mut copy.path, to.clone()), to));
        }
    }
    for (from, to) in moves {
        rename_choices(record, &from, &to);
    }
}

fn rename_choices(record: &mut Record, from: &Path, to: &Path) {
    let mut choices = vec![&mut record.data.due, &mut record.data.last_resort];
    if let Some(order) = &mut record.order {
        choices.push(&mut order.copies);
        if let OrderStage::Rehearsed(before) | OrderStage::Begun(before) = &mut order.stage {
            choices.push(&mut before.due);
        }
    }
    for chosen in choices {
        if let Some(inode) = chosen.remove(from) {
            chosen.insert(to.to_path_buf(), inode);
        }
    }
}
