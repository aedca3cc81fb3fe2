//! Measures the lower bounds that the machine sets: one sync to this disk, one round trip on the
//! loopback, and a write that needs nothing but these.

use crate::figures::median;
use crate::results::{Figures, figures};
use anyhow::Result;
use std::fs::File;
use std::net::UdpSocket;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

const SYNCS: u64 = 500;
const SYNC_BYTES: usize = 1 << 10;
const ROUND_TRIPS: u64 = 5_000;

pub(super) const SYNC_US: &str = "sync_us";
pub(super) const ROUND_TRIP_US: &str = "round_trip_us";
pub(super) const BARE_WRITE_US: &str = "bare_write_us";

pub(super) fn measure(folder: &Path) -> Result<Figures> {
    Ok(figures([
        (SYNC_US, sync_us(folder)?),
        (ROUND_TRIP_US, round_trip_us()?),
        (BARE_WRITE_US, bare_write_us(folder)?),
    ]))
}

/// Returns the median time to write 1 KiB and call fdatasync, in microseconds. The writes are
/// sequential in a preallocated file, which is the fastest way to write a log.
fn sync_us(folder: &Path) -> Result<f64> {
    let log = Log::create(folder)?;
    median_us(SYNCS, |index| log.append(index))
}

/// Returns the median time of a write on two nodes that do nothing else, in microseconds. The
/// leader passes the client's datagram to a follower, both sync it to this disk, and the leader
/// answers after the follower has.
fn bare_write_us(folder: &Path) -> Result<f64> {
    let serve = |log: Log, socket: UdpSocket, follower: Option<UdpSocket>| -> Result<()> {
        let mut buffer = [0; SYNC_BYTES];
        for index in 0..SYNCS {
            socket.recv(&mut buffer)?;
            follower.as_ref().map(|follower| follower.send(&buffer)).transpose()?;
            log.append(index)?;
            follower.as_ref().map(|follower| follower.recv(&mut buffer)).transpose()?;
            socket.send(&[1])?;
        }
        Ok(())
    };
    let (client, leader) = connected()?;
    let (to_follower, follower) = connected()?;
    std::thread::scope(|scope| {
        let leader = scope.spawn(|| serve(Log::create(folder)?, leader, Some(to_follower)));
        let follower = scope.spawn(|| serve(Log::create(folder)?, follower, None));
        let time_us = median_us(SYNCS, |_| exchange(&client))?;
        [leader, follower].into_iter().try_for_each(|node| node.join().expect("the thread does not panic"))?;
        Ok(time_us)
    })
}

/// A preallocated temporary file.
struct Log(File);

impl Log {
    fn create(folder: &Path) -> Result<Log> {
        let file = tempfile::tempfile_in(folder)?;
        file.write_all_at(&vec![0; SYNC_BYTES * SYNCS as usize], 0)?;
        file.sync_all()?;
        Ok(Log(file))
    }

    fn append(&self, index: u64) -> Result<()> {
        self.0.write_all_at(&[index as u8; SYNC_BYTES], index * SYNC_BYTES as u64)?;
        Ok(self.0.sync_data()?)
    }
}

/// Returns the median round-trip time of a 1 KiB datagram to another thread, in microseconds.
fn round_trip_us() -> Result<f64> {
    let (client, server) = connected()?;
    std::thread::scope(|scope| {
        let echo = scope.spawn(move || -> Result<()> {
            let mut buffer = [0; 2_048];
            for _ in 0..ROUND_TRIPS {
                let length = server.recv(&mut buffer)?;
                server.send(&buffer[..length])?;
            }
            Ok(())
        });
        let time_us = median_us(ROUND_TRIPS, |_| exchange(&client))?;
        echo.join().expect("the thread does not panic")?;
        Ok(time_us)
    })
}

/// Sends 1 KiB, and waits for the answer.
fn exchange(client: &UdpSocket) -> Result<()> {
    client.send(&[7; SYNC_BYTES])?;
    client.recv(&mut [0; SYNC_BYTES])?;
    Ok(())
}

fn connected() -> Result<(UdpSocket, UdpSocket)> {
    let client = UdpSocket::bind("127.0.0.1:0")?;
    let server = UdpSocket::bind("127.0.0.1:0")?;
    client.connect(server.local_addr()?)?;
    server.connect(client.local_addr()?)?;
    for socket in [&client, &server] {
        socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    }
    Ok((client, server))
}

/// Repeats a step, which gets the number of earlier steps, and returns its median time.
fn median_us(count: u64, step: impl Fn(u64) -> Result<()>) -> Result<f64> {
    let mut times_us = Vec::new();
    for index in 0..count {
        let began = Instant::now();
        step(index)?;
        times_us.push(began.elapsed().as_secs_f64() * 1e6);
    }
    Ok(median(times_us))
}
