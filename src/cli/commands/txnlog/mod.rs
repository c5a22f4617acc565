//! `oxkeeper txnlog`: prints a transaction log, or writes a copy that has repaired checksums or ends at a
//! given zxid.
//!
//! The flags, messages and exit codes are those of ZooKeeper's `TxnLogToolkit`, for the benefit of scripts
//! that call `zkTxnLogToolkit.sh`. For repairs, `oxkeeper fsck --repair` is the better tool: recomputing a
//! checksum only hides the damage, whereas `fsck` determines what kind of damage it is.
//!
//! # Invariants
//!
//! * The log is only read. Output goes to a new file next to it, and an existing file is never overwritten.
//! * Only one record is in memory at a time. Its buffer grows with the bytes actually read, not with the
//!   length that the record claims.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::limits::SNAPSHOT_RECORD_BYTES;
use crate::storage::log::format::{END, HEADER, MAGIC};
use crate::txn;

use crate::common::exit::ExitStatus;
use crate::common::output::{self, Destination};
use crate::common::txn_text::line;

const USAGE: &str = "\
usage: TxnLogToolkit [-dhrvc] <txn_log_file_name> (-z <zxid>)
 -c,--chop         Chop mode: copy the file up to a zxid.
 -d,--dump         Dump mode: print all entries (default).
 -h,--help         Print this text.
 -r,--recover      Recovery mode: recompute the checksums of broken entries into <file>.fixed.
 -v,--verbose      Recovery mode: print all entries, not only repaired ones.
 -y,--yes          Recovery mode: repair without asking.
 -z,--zxid <arg>   With chop: the last zxid that stays.";

/// The parsed command line.
#[derive(Debug, Default, PartialEq, Eq)]
struct TxnlogOptions {
    help: bool,
    recover: bool,
    verbose: bool,
    yes: bool,
    chop: bool,
    zxid: Option<i64>,
    files: Vec<PathBuf>,
    destination: Destination,
}

#[derive(Debug, thiserror::Error)]
enum OptionError {
    #[error("Unrecognized option: {0}")]
    Unrecognized(String),
    #[error("Missing argument for option: z")]
    MissingZxid,
    #[error("{0:?} is not a valid zxid")]
    InvalidZxid(String),
}

/// The exit status and message with which the command stops early.
type EarlyExit = (ExitStatus, String);

fn io_failure(e: &io::Error) -> EarlyExit {
    (ExitStatus::Failure, e.to_string())
}

/// Runs `oxkeeper txnlog` and returns the exit status.
pub(crate) fn run(words: &[String]) -> ExitStatus {
    let flags = match TxnlogOptions::parse(words) {
        Ok(flags) => TxnlogOptions { destination: Destination::of_stdout(), ..flags },
        Err(why) => {
            eprintln!("{why}\n");
            println!("{USAGE}");
            return ExitStatus::Failure;
        }
    };
    if flags.help || flags.files.is_empty() {
        println!("{USAGE}");
        return ExitStatus::success_if(flags.help);
    }
    output::warn_if_redundant(flags.zxid.is_some() && !flags.chop, "-z", "without -c");
    if flags.chop && (flags.zxid.is_none() || flags.recover) {
        eprintln!("To chop a log, pass both -c and -z ZXID, without -r.");
        return ExitStatus::Usage;
    }
    let mut out = BufWriter::new(flags.destination.stdout());
    flags
        .files
        .iter()
        .map(|file| execute(file, &flags, &mut io::stdin().lock(), &mut out))
        .fold(ExitStatus::Success, ExitStatus::worse)
}

/// Runs `chop` or `dump` on `file`, flushes `out`, and returns the exit status.
fn execute(file: &Path, flags: &TxnlogOptions, answers: &mut dyn BufRead, out: &mut dyn Write) -> ExitStatus {
    let done = match flags.zxid.filter(|_| flags.chop) {
        Some(zxid) => chop(file, zxid, out),
        None => dump(file, flags, answers, out),
    };
    let flushed = out.flush();
    match done {
        Ok(()) => {
            let is_incomplete = output::report_write_error("txnlog", flushed);
            ExitStatus::failure_if(is_incomplete)
        }
        Err((code, why)) => {
            eprintln!("{why}");
            code
        }
    }
}

impl TxnlogOptions {
    fn parse(words: &[String]) -> Result<TxnlogOptions, OptionError> {
        let mut flags = TxnlogOptions::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let letters: Vec<char> = match word.as_str() {
                "--help" => vec!['h'],
                "--recover" => vec!['r'],
                "--verbose" => vec!['v'],
                "--dump" => vec!['d'],
                "--yes" => vec!['y'],
                "--chop" => vec!['c'],
                "--zxid" => vec!['z'],
                long if long.starts_with("--") => return Err(OptionError::Unrecognized(long.to_owned())),
                short => match short.strip_prefix('-').filter(|letters| !letters.is_empty()) {
                    Some(letters) => letters.chars().collect(),
                    None => {
                        flags.files.push(PathBuf::from(short));
                        continue;
                    }
                },
            };
            for letter in letters {
                match letter {
                    'h' => flags.help = true,
                    'r' => flags.recover = true,
                    'v' | 'd' => flags.verbose = true,
                    'y' => flags.yes = true,
                    'c' => flags.chop = true,
                    'z' => {
                        let text = words.next().ok_or(OptionError::MissingZxid)?;
                        flags.zxid =
                            Some(parse_zxid(text).ok_or_else(|| OptionError::InvalidZxid(text.clone()))?);
                    }
                    _ => return Err(OptionError::Unrecognized(word.clone())),
                }
            }
        }
        Ok(flags)
    }
}

/// Parses a zxid, given in decimal or in hexadecimal with the prefix `0x`.
fn parse_zxid(text: &str) -> Option<i64> {
    match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}

/// Reads a log file record by record, without verifying checksums.
struct RawLogReader {
    input: BufReader<File>,
    header: [u8; HEADER],
}

/// A log record, with the checksum that is stored in the file.
struct RawLogRecord {
    checksum: u64,
    bytes: Vec<u8>,
}

impl RawLogRecord {
    fn computed_checksum(&self) -> u64 {
        u64::from(simd_adler32::adler32(&self.bytes.as_slice()))
    }

    fn text(&self, destination: Destination) -> Result<String, EarlyExit> {
        let record = txn::decode(&self.bytes).map_err(|e| (ExitStatus::Failure, e.to_string()))?;
        Ok(line(&record, destination).trim_end_matches('\n').to_owned())
    }
}

impl RawLogReader {
    fn open(path: &Path) -> Result<RawLogReader, EarlyExit> {
        let missing =
            || (ExitStatus::Failure, format!("File doesn't exist or not readable: {}", path.display()));
        let mut input = BufReader::new(File::open(path).map_err(|_| missing())?);
        let mut header = [0; HEADER];
        let whole = input.read_exact(&mut header).is_ok();
        if !whole || !header.starts_with(&MAGIC) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            return Err((ExitStatus::Usage, format!("Invalid magic number for {name}")));
        }
        Ok(RawLogReader { input, header })
    }

    fn describe_header(&self) -> String {
        let [_, _, _, _, a, b, c, d, database @ ..] = self.header;
        let version = i32::from_be_bytes([a, b, c, d]);
        let database = i64::from_be_bytes(database);
        format!("ZooKeeper Transactional Log File with dbid {database} txnlog format version {version}")
    }

    /// Returns the next record, or `None` at the end of the written data.
    fn next(&mut self) -> Result<Option<RawLogRecord>, EarlyExit> {
        let mut head = [0; 12];
        match self.input.read_exact(&mut head) {
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            read => read.map_err(|e| io_failure(&e))?,
        }
        let [sum @ .., a, b, c, d] = head;
        let len = u32::from_be_bytes([a, b, c, d]);
        // Log files are preallocated with zeros, so a length of zero marks the end of the written data.
        if len == 0 {
            return Ok(None);
        }
        if len as usize > SNAPSHOT_RECORD_BYTES {
            return Err((ExitStatus::Failure, format!("Unreasonable length = {len}")));
        }
        let mut bytes = Vec::new();
        let read = self.input.by_ref().take(u64::from(len)).read_to_end(&mut bytes);
        if read.map_err(|e| io_failure(&e))? < len as usize {
            // The length may be damaged, in which case further records follow.
            return Err((ExitStatus::Failure, "Last transaction was partial.".to_owned()));
        }
        Ok(Some(RawLogRecord { checksum: u64::from_be_bytes(sum), bytes }))
    }

    /// Reads and checks the byte that terminates a record. As in `TxnLogToolkit`, this happens after the
    /// record has been printed.
    fn read_end_marker(&mut self) -> Result<(), EarlyExit> {
        let mut end = [0];
        match self.input.read_exact(&mut end) {
            Ok(()) if end == [END] => Ok(()),
            _ => Err((ExitStatus::Failure, "Last transaction was partial.".to_owned())),
        }
    }
}

/// A new log file that records are copied into.
struct LogCopy(BufWriter<File>);

impl LogCopy {
    fn create(path: &Path) -> io::Result<LogCopy> {
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
            .map(|file| LogCopy(BufWriter::new(file)))
    }

    fn add(&mut self, entry: &RawLogRecord) -> io::Result<()> {
        self.0.write_all(&entry.checksum.to_be_bytes())?;
        self.0.write_all(&u32::try_from(entry.bytes.len()).unwrap_or(u32::MAX).to_be_bytes())?;
        self.0.write_all(&entry.bytes)?;
        self.0.write_all(&[END])
    }

    fn finish(mut self) -> io::Result<()> {
        self.0.flush()?;
        self.0.get_ref().sync_all()
    }
}

/// Prints the records of a log. In recovery mode, copies them to `<file>.fixed` and repairs their checksums.
fn dump(
    path: &Path,
    flags: &TxnlogOptions,
    answers: &mut dyn BufRead,
    out: &mut dyn Write,
) -> Result<(), EarlyExit> {
    let mut fixed_path = path.as_os_str().to_owned();
    fixed_path.push(".fixed");
    let fixed_path = PathBuf::from(fixed_path);
    let mut log = RawLogReader::open(path)?;
    let mut copy = match flags.recover {
        true => Some(LogCopy::create(&fixed_path).map_err(|_| {
            (
                ExitStatus::Failure,
                format!("Recovery file {} already exists or not writable", fixed_path.display()),
            )
        })?),
        false => None,
    };
    print_line(out, &log.describe_header())?;
    if let Some(copy) = &mut copy {
        copy.0.write_all(&log.header).map_err(|e| io_failure(&e))?;
    }
    let mut count = 0;
    let mut fixed = 0;
    while let Some(mut entry) = log.next()? {
        let computed = entry.computed_checksum();
        if entry.checksum != computed {
            let yes = copy.is_some() && flags.yes;
            print_line(
                out,
                &format!("CRC {} - {}", if yes { "FIXED" } else { "ERROR" }, entry.text(flags.destination)?),
            )?;
            let fix = yes || (copy.is_some() && confirm_repair(answers, out)?);
            if fix {
                entry.checksum = computed;
                fixed += 1;
            }
        }
        if copy.is_none() || flags.verbose {
            print_line(out, &entry.text(flags.destination)?)?;
        }
        log.read_end_marker()?;
        if let Some(copy) = &mut copy {
            copy.add(&entry).map_err(|e| io_failure(&e))?;
        }
        count += 1;
    }
    print_line(out, &format!("EOF reached after {count} txns."))?;
    if let Some(copy) = copy {
        copy.finish().map_err(|e| io_failure(&e))?;
        let file = fixed_path.display();
        print_line(out, &format!("Recovery file {file} has been written with {fixed} fixed CRC error(s)"))?;
    }
    Ok(())
}

/// Asks the user whether to repair a record. The end of the input aborts the recovery.
fn confirm_repair(answers: &mut dyn BufRead, out: &mut dyn Write) -> Result<bool, EarlyExit> {
    loop {
        write!(out, "Would you like to fix it (Yes/No/Abort) ? ").map_err(|e| io_failure(&e))?;
        out.flush().map_err(|e| io_failure(&e))?;
        let mut answer = String::new();
        let read = answers.read_line(&mut answer).map_err(|e| io_failure(&e))?;
        match answer.trim().chars().next().map(|c| c.to_ascii_uppercase()) {
            Some('Y') => return Ok(true),
            Some('N') => return Ok(false),
            Some('A') => return Err((ExitStatus::Success, "Recovery aborted.".to_owned())),
            _ if read == 0 => return Err((ExitStatus::Failure, "No answer: recovery aborted.".to_owned())),
            _ => {}
        }
    }
}

fn print_line(out: &mut dyn Write, text: &str) -> Result<(), EarlyExit> {
    writeln!(out, "{text}").map_err(|e| io_failure(&e))
}

/// Copies the log up to and including `zxid` into `<file>.chopped<zxid>`.
///
/// Fails unless the log contains both `zxid` and a later transaction.
fn chop(path: &Path, zxid: i64, out: &mut dyn Write) -> Result<(), EarlyExit> {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".chopped{zxid}"));
    let target = PathBuf::from(name);
    let mut log = RawLogReader::open(path)?;
    let copy =
        LogCopy::create(&target).map_err(|e| (ExitStatus::Failure, format!("{}: {e}", target.display())))?;
    copy_up_to(&mut log, copy, path, zxid, out).inspect_err(|_| {
        let _ = std::fs::remove_file(&target); // Do not leave a partial copy.
    })
}

fn copy_up_to(
    log: &mut RawLogReader,
    mut copy: LogCopy,
    path: &Path,
    zxid: i64,
    out: &mut dyn Write,
) -> Result<(), EarlyExit> {
    print_line(out, &log.describe_header())?;
    copy.0.write_all(&log.header).map_err(|e| io_failure(&e))?;
    let mut count = 0;
    let mut has_zxid = false;
    let failed = |text: String| (ExitStatus::Usage, text);
    loop {
        let Some(entry) = log.next()? else {
            print_line(out, &format!("EOF reached after {count} txns."))?;
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            return Err(failed(format!("Failed to chop {name}")));
        };
        let computed = entry.computed_checksum();
        if entry.checksum != computed {
            return Err(failed(format!("CRC doesn't match {} vs {computed}", entry.checksum)));
        }
        let at = txn::decode(&entry.bytes).map_err(|e| failed(e.to_string()))?.header.zxid.0;
        log.read_end_marker().map_err(|(_, why)| failed(why))?;
        has_zxid |= at == zxid;
        if at > zxid {
            if count == 0 || !has_zxid {
                return Err(failed(format!("This log does not contain zxid {zxid:x}")));
            }
            copy.finish().map_err(|e| io_failure(&e))?;
            print_line(out, &format!("Chopping at {zxid:x} new log has {count} records"))?;
            return Ok(());
        }
        copy.add(&entry).map_err(|e| io_failure(&e))?;
        count += 1;
    }
}

#[cfg(test)]
mod tests;
