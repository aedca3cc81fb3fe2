//! The receiver's side of a transfer of sorted files.
//!
//! The database is never opened as a tree before it is complete, because a merge would take its
//! last run for the oldest one, and drop the deletions that hide records of later files.

use std::{
    collections::HashSet,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
};

use bytes::Bytes;

use super::frame::{self, FileHeader, FilePosition, Frame};
use super::inspect::{self, invalid};
use crate::{
    StoreError,
    disk::directory::{self, BuiltDatabase},
    disk::error::{self, OPENING},
    disk::file_list::{self, FileList, RUNS_MAX},
    disk::staging::StagedTables,
    disk::verify,
};

/// The name of the incomplete file, before the number of files that precede it.
const ARRIVING: &str = "arriving-";

/// Incomplete tables that are built from the files of another node. They stay on the disk when this
/// value is dropped.
pub struct IncomingFiles {
    folder: PathBuf,
    number: u64,
    /// The directory of the database.
    database: PathBuf,
    applied: u64,
    list: FileList,
    /// The numbers of the files in the list.
    numbers: HashSet<u64>,
    /// The encoded key with which the last file ends.
    last_key: Vec<u8>,
    is_complete: bool,
}

impl IncomingFiles {
    /// The first byte of the last frame of a part.
    pub const END: u8 = frame::END;

    /// Opens the database with this number if it belongs to the same snapshot and is intact.
    /// Otherwise replaces it by an empty one.
    pub(in crate::disk) fn open(
        folder: &Path,
        number: u64,
        id: u64,
        applied: u64,
    ) -> Result<IncomingFiles, StoreError> {
        let name = format!("{id:016x} {applied} files\n");
        let database = directory::unfinished(folder, number);
        let resumed = directory::has_name(&database, &name).then(|| resume(&database).ok()).flatten();
        let (list, last_key) = match resumed {
            Some(resumed) => resumed,
            None => {
                directory::remove(&database)?;
                FileList::create(&database).map_err(failed)?;
                directory::set_name(&database, Some(&name))?;
                Default::default()
            }
        };
        let numbers = list.runs.iter().flatten().map(|file| file.number).collect();
        let folder = folder.to_owned();
        let files = IncomingFiles { folder, number, database, applied, list, numbers, last_key, is_complete: false };
        files.remove_other_beginnings().map_err(failed)?;
        Ok(files)
    }

    /// Returns where the sender has to continue.
    pub fn position(&self) -> FilePosition {
        let bytes = fs::metadata(self.arriving()).map_or(0, |file| file.len());
        FilePosition { files: self.numbers.len() as u64, bytes }
    }

    /// Whether the last part has arrived.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Adds the files of a part, durably. After an error, the intact files and the beginning of the
    /// next one stay on the disk.
    pub fn append(mut self, frames: &mut dyn Iterator<Item = Bytes>) -> Result<IncomingFiles, StoreError> {
        let before = self.numbers.len();
        let received = self.receive_part(frames);
        if self.numbers.len() > before {
            self.list.version += 1;
            directory::sync(&file_list::sorted_files(&self.database))?;
            self.list.write(&self.database).and_then(|()| self.list.confirm(&self.database)).map_err(failed)?;
        }
        received.map(|()| self)
    }

    /// Completes the tables.
    pub fn finish(self) -> Result<StagedTables, StoreError> {
        if !self.is_complete {
            return Err(invalid("it ended early"));
        }
        directory::set_name(&self.database, None)?;
        Ok(StagedTables(BuiltDatabase::new(self.folder, self.number)))
    }

    fn receive_part(&mut self, frames: &mut dyn Iterator<Item = Bytes>) -> Result<(), StoreError> {
        loop {
            match next_frame(frames)? {
                Frame::File(header) => self.receive_file(header, frames)?,
                Frame::End { files, is_last } if files == self.numbers.len() as u64 && files > 0 => {
                    self.is_complete = is_last;
                    return Ok(());
                }
                Frame::End { .. } | Frame::Data(_) => return Err(invalid("a file is missing")),
            }
        }
    }

    fn receive_file(&mut self, header: FileHeader, frames: &mut dyn Iterator<Item = Bytes>) -> Result<(), StoreError> {
        let own = self.position();
        if header.position.files != own.files || header.position.bytes > own.bytes.min(header.bytes) {
            return Err(invalid("a file does not continue the earlier ones"));
        }
        let runs = self.list.runs.len() + usize::from(header.starts_run);
        if !(1..=RUNS_MAX).contains(&runs) || self.numbers.contains(&header.listed.number) {
            return Err(invalid("a file has no place in the list"));
        }
        let mut file = OpenOptions::new().create(true).append(true).open(self.arriving()).map_err(failed)?;
        file.set_len(header.position.bytes).map_err(failed)?;
        let mut left = header.bytes - header.position.bytes;
        while left > 0 {
            let Frame::Data(data) = next_frame(frames)? else { return Err(invalid("a file is cut short")) };
            left = left.checked_sub(data.len() as u64).ok_or_else(|| invalid("a file is too long"))?;
            file.write_all(&data).map_err(failed)?;
        }
        self.adopt(header, &file)
    }

    /// Adds the file that has arrived to the list in memory, or removes it.
    fn adopt(&mut self, header: FileHeader, file: &File) -> Result<(), StoreError> {
        let FileHeader { position, starts_run, listed, .. } = header;
        let folder = file_list::sorted_files(&self.database);
        let path = folder.join(listed.number.to_string());
        fs::rename(self.arriving(), &path).map_err(failed)?;
        let after = (!starts_run).then_some(&self.last_key[..]);
        let applied = (position.files == 0).then_some(self.applied);
        let checked = inspect::check(&folder, &listed, after, applied);
        let synced = checked.and_then(|last_key| file.sync_all().map(|()| last_key).map_err(failed));
        self.last_key = synced.inspect_err(|_| {
            // What remains is removed when the transfer continues.
            let _: io::Result<()> = fs::remove_file(&path);
        })?;
        self.numbers.insert(listed.number);
        match self.list.runs.last_mut().filter(|_| !starts_run) {
            Some(run) => run.push(listed),
            None => self.list.runs.push(vec![listed]),
        }
        Ok(())
    }

    /// Returns the path of the next file while it is incomplete.
    fn arriving(&self) -> PathBuf {
        self.database.join(format!("{ARRIVING}{}", self.numbers.len()))
    }

    /// Removes the beginning of a file whose predecessors a crash has kept out of the list.
    fn remove_other_beginnings(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.database)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(ARRIVING) && entry.path() != self.arriving() {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

/// Returns the list of an incomplete database, and the encoded key with which its last file ends.
fn resume(database: &Path) -> Result<(FileList, Vec<u8>), StoreError> {
    verify::before_opening(database)?;
    let list = FileList::read(database, OPENING)?;
    list.remove_others(database).map_err(failed)?;
    let last = list.runs.iter().flatten().next_back();
    let last_key = last.map(|last| inspect::last_key(&file_list::sorted_files(database), last)).transpose()?;
    Ok((list, last_key.unwrap_or_default()))
}

fn next_frame(frames: &mut dyn Iterator<Item = Bytes>) -> Result<Frame, StoreError> {
    let frame = frames.next().ok_or_else(|| invalid("it ended early"))?;
    Frame::decode(&frame).ok_or_else(|| invalid("a frame is damaged"))
}

fn failed(error: io::Error) -> StoreError {
    error::classify_io("writing the files of a snapshot", error)
}
