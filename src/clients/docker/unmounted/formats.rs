//! Recognises databases by the names and the first bytes of their files.

use renew_core::decide::plan::{Database, DatabaseFormat};

/// The files that mark the data folder of a server, as seen from that folder.
const MARKS: &[(DatabaseFormat, &str)] = &[
    (DatabaseFormat::PostgreSql, "/global/pg_control"),
    (DatabaseFormat::MySql, "/ibdata1"),
    (DatabaseFormat::MySql, "/aria_log_control"),
    (DatabaseFormat::MongoDb, "/WiredTiger"),
    (DatabaseFormat::MongoDb, "/WiredTiger.turtle"),
    (DatabaseFormat::MongoDb, "/WiredTiger.wt"),
];
/// The usual endings of a database in one file. The Bolt file of etcd is just called `db`.
const ENDINGS: &[&str] =
    &[".db", ".db3", ".sqlite", ".sqlite3", ".mdb", ".lmdb", ".bolt", ".bbolt", ".boltdb", "/db"];
/// The ending of the write-ahead log of SQLite, which has rows that the database itself still lacks.
pub const SQLITE_LOG: &str = "-wal";
/// The endings of the files that SQLite and LMDB keep beside a database, which may have any name.
const COMPANIONS: &[&str] = &[SQLITE_LOG, "-journal", "-lock"];
/// Every database in one file consists of pages whose size is a multiple of this.
const PAGE_BYTES_MIN: u64 = 512;

/// `MDB_MAGIC` in LMDB's `mdb.c`.
const LMDB_MAGIC: &[u8] = &0xBEEF_C0DE_u32.to_ne_bytes();
/// `Magic` in bbolt's `internal/common/types.go`.
const BOLT_MAGIC: &[u8] = &0xED0C_DAED_u32.to_ne_bytes();
/// The bytes that mark a database in one file, each with its offset.
const HEADERS: &[(DatabaseFormat, usize, &[u8])] = &[
    // sqlite.org/fileformat.html
    (DatabaseFormat::Sqlite, 0, b"SQLite format 3\0"),
    // It follows the header of a page, whose size depends on the processor and the version.
    (DatabaseFormat::Lmdb, 12, LMDB_MAGIC),
    (DatabaseFormat::Lmdb, 16, LMDB_MAGIC),
    (DatabaseFormat::Lmdb, 24, LMDB_MAGIC),
    (DatabaseFormat::Bolt, 16, BOLT_MAGIC),
    // An `.mv.db`, an encrypted one, and the `.h2.db` of versions before 2.
    (DatabaseFormat::H2, 0, b"H:2,"),
    (DatabaseFormat::H2, 0, b"H2encrypt\n"),
    (DatabaseFormat::H2, 0, b"-- H2 0.5/B --"),
];

/// What a file may be.
#[derive(Debug, PartialEq, Eq)]
pub enum Candidate {
    /// The mark of this data folder.
    Server(Database),
    /// A database in one file, if its header says so.
    File,
}

/// The file that is worth reading because a container has written one at `path`.
pub fn suggested_by(path: &str) -> Option<(String, Candidate)> {
    for &(format, mark) in MARKS {
        if let Some(folder) = path.strip_suffix(mark) {
            let folder = if folder.is_empty() { "/" } else { folder };
            let database = Database { format, path: folder.to_owned() };
            return Some((path.to_owned(), Candidate::Server(database)));
        }
    }
    let named = ENDINGS.iter().any(|ending| path.ends_with(ending)).then_some(path);
    let file = named.or(COMPANIONS.iter().find_map(|ending| path.strip_suffix(ending)))?;
    Some((file.to_owned(), Candidate::File))
}

/// Returns true if a file of this size may be a database, whatever its name is.
pub fn is_paged(size: u64) -> bool {
    size > 0 && size.is_multiple_of(PAGE_BYTES_MIN)
}

/// The format of the database that begins with these bytes.
pub fn of_header(start: &[u8]) -> Option<DatabaseFormat> {
    let has_at = |offset: usize, mark| start.get(offset..).is_some_and(|it| it.starts_with(mark));
    HEADERS.iter().find(|(_, offset, mark)| has_at(*offset, mark)).map(|(format, ..)| *format)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_endian = "little")]
    fn the_headers_of_real_files_are_recognised() {
        let rows: &[(&[u8], _)] = &[
            (b"SQLite format 3\0\x10\0", Some(DatabaseFormat::Sqlite)),
            (b"\0\0\0\0\0\0\0\0\0\0\x08\0\0\0\0\0\xde\xc0\xef\xbe\x01", Some(DatabaseFormat::Lmdb)),
            (b"\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\xed\xda\x0c\xed\x02", Some(DatabaseFormat::Bolt)),
            (b"H:2,block:3,blockSize:1000,chunk:2", Some(DatabaseFormat::H2)),
            (b"H2encrypt\n\x1b\x8f", Some(DatabaseFormat::H2)),
            (b"SQLite format 3 is described here", None),
            (b"\xed\xda\x0c\xed", None),
            (&[0; 512], None),
            (b"", None),
        ];
        for (start, format) in rows {
            assert_eq!(of_header(start), *format, "{start:?}");
        }
    }

    #[test]
    fn a_name_suggests_a_file_or_a_data_folder() {
        let server = |format, path: &str| Candidate::Server(Database { format, path: path.into() });
        for (path, file, candidate) in [
            ("/app/shop.mv.db", "/app/shop.mv.db", Candidate::File),
            ("/app/store/data.mdb", "/app/store/data.mdb", Candidate::File),
            ("/app/store-lock", "/app/store", Candidate::File),
            ("/app/cards-wal", "/app/cards", Candidate::File),
            ("/etcd/member/snap/db", "/etcd/member/snap/db", Candidate::File),
            ("/m/WiredTiger.wt", "/m/WiredTiger.wt", server(DatabaseFormat::MongoDb, "/m")),
            ("/ibdata1", "/ibdata1", server(DatabaseFormat::MySql, "/")),
        ] {
            assert_eq!(suggested_by(path), Some((file.to_owned(), candidate)));
        }
        // fuse-overlayfs notes the removal of a file in this way.
        for path in ["/app/notes.txt", "/m/.wh.WiredTiger"] {
            assert_eq!(suggested_by(path), None);
        }
    }
}
