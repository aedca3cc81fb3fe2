//! Frames on a stream: `[length u32 LE][body]`. On a request stream, each body begins with `[id u64
//! LE]`.
//!
//! The decoder gets the received bytes packet by packet, and returns all complete frames. A frame
//! within one packet is returned as a slice of that packet. If it may be kept for long, it is
//! copied instead, because a slice keeps the memory of all packets that arrived with it. A frame
//! that spans several packets is assembled once. The decoder allocates little memory for a length
//! that is only announced. An empty frame on a lane is a probe: QUIC acknowledges it, and it is
//! never passed on. Tests are at the end of this file.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quinn::{RecvStream, SendStream};

use crate::clients::Charge;
use crate::error::NetError;

/// Maximum length of a frame between nodes, in bytes. It holds the longest entry, and the replies
/// that go with the longest value. Nodes before format level 8 read 80 MiB.
pub const PEER_FRAME_BYTES_MAX: usize = 512 << 20;
/// Maximum length of a response with its id, in bytes. It holds the longest reply that an admin
/// can allow.
pub const CLIENT_FRAME_BYTES_MAX: usize = 2_064 << 20;
/// Maximum length of a request with its id, in bytes. A node with little memory reads less.
pub const REQUEST_FRAME_BYTES_MAX: usize = 264 << 20;

/// Length of the request id before each body on a request stream, in bytes.
pub(crate) const ID_BYTES: usize = 8;
const LENGTH_BYTES: usize = 4;
/// Memory that is allocated for a frame before its bytes have arrived, in bytes.
const TRUST_BYTES: usize = 256 << 10;
/// When a part of a frame has arrived, up to this many times its size is allocated for the rest.
/// Few frames are copied while they grow, and each copy is short.
const TRUST_FACTOR: usize = 8;
/// Bodies up to this length are copied into a shared buffer, in bytes. Longer ones are sent without
/// a copy.
const COPY_BYTES_MAX: usize = 4 << 10;
/// Maximum number of packets that are taken from a stream at once.
const CHUNKS_MAX: usize = 64;

/// Splits the bytes of a stream into frames.
#[derive(Debug)]
pub(crate) struct Decoder {
    frame_bytes_max: usize,
    /// Whether frames within one packet are copied.
    copies: bool,
    /// The beginning of an incomplete frame, including its length. Empty between frames.
    partial: BytesMut,
}

impl Decoder {
    pub(crate) fn new(frame_bytes_max: usize) -> Decoder {
        Decoder { frame_bytes_max, copies: false, partial: BytesMut::new() }
    }

    /// Adds the next bytes of the stream, and appends all frames that are now complete to `frames`.
    pub(crate) fn push(&mut self, mut chunk: Bytes, frames: &mut Vec<Bytes>) -> Result<(), Malformed> {
        while !chunk.is_empty() {
            if self.partial.is_empty() && chunk.len() >= LENGTH_BYTES {
                let length = self.length(&chunk)?;
                if chunk.len() >= LENGTH_BYTES + length {
                    chunk.advance(LENGTH_BYTES);
                    let frame = chunk.split_to(length);
                    frames.push(if self.copies { Bytes::copy_from_slice(&frame) } else { frame });
                    continue;
                }
            }
            if let Some(frame) = self.complete(&mut chunk)? {
                frames.push(frame);
            }
        }
        Ok(())
    }

    /// Whether the stream can end here without truncating a frame.
    pub(crate) fn is_between_frames(&self) -> bool {
        self.partial.is_empty()
    }

    /// Returns the length of the incomplete frame, if there is one and its length is known.
    fn unfinished(&self) -> Option<usize> {
        let length = self.partial.first_chunk::<LENGTH_BYTES>()?;
        Some(u32::from_le_bytes(*length) as usize)
    }

    /// Moves bytes from the chunk to the incomplete frame. Returns the frame if it is complete.
    fn complete(&mut self, chunk: &mut Bytes) -> Result<Option<Bytes>, Malformed> {
        let missing = LENGTH_BYTES.saturating_sub(self.partial.len()).min(chunk.len());
        self.partial.extend_from_slice(&chunk.split_to(missing));
        if self.partial.len() < LENGTH_BYTES {
            return Ok(None);
        }
        let total = LENGTH_BYTES + self.length(&self.partial)?;
        let wanted = total - self.partial.len();
        let here = wanted.min(chunk.len());
        if self.partial.capacity() - self.partial.len() < here {
            self.partial.reserve(wanted.min(TRUST_BYTES.max(self.partial.len() * TRUST_FACTOR)).max(here));
        }
        self.partial.extend_from_slice(&chunk.split_to(here));
        if self.partial.len() < total {
            return Ok(None);
        }
        let mut frame = std::mem::take(&mut self.partial).freeze();
        frame.advance(LENGTH_BYTES);
        Ok(Some(frame))
    }

    fn length(&self, mut bytes: &[u8]) -> Result<usize, Malformed> {
        let length = bytes.get_u32_le() as usize;
        if length > self.frame_bytes_max { Err(Malformed::TooLong(length)) } else { Ok(length) }
    }
}

/// A violation of the format.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub(crate) enum Malformed {
    #[error("a frame of {0} bytes is too long")]
    TooLong(usize),
    #[error("a request of {0} bytes is too short to contain its id")]
    TooShort(usize),
    #[error("the stream ended inside a frame")]
    Truncated,
    #[error("unknown stream kind {0}")]
    UnknownKind(u8),
}

/// Why reading ended.
#[derive(Debug)]
pub(crate) enum ReadEnd {
    /// The stream or its connection has ended.
    Closed,
    /// The other side has violated the format.
    Malformed(Malformed),
}

/// Reads frames from a stream, many packets at a time.
pub(crate) struct FrameReader {
    stream: RecvStream,
    decoder: Decoder,
    chunks: Vec<Bytes>,
}

impl FrameReader {
    pub(crate) fn new(stream: RecvStream, frame_bytes_max: usize) -> FrameReader {
        FrameReader { stream, decoder: Decoder::new(frame_bytes_max), chunks: vec![Bytes::new(); CHUNKS_MAX] }
    }

    /// Copies frames, because they may be kept for long.
    pub(crate) fn copying(mut self) -> FrameReader {
        self.decoder.copies = true;
        self
    }

    /// Returns all available frames, at least one. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Vec<Bytes>, ReadEnd> {
        let mut frames = Vec::new();
        while frames.is_empty() {
            self.read(&mut frames).await?;
        }
        Ok(frames)
    }

    /// Waits for data, and appends the frames that are complete to `frames`, which may be none.
    /// Returns the number of bytes received. Cancel-safe.
    pub(crate) async fn read(&mut self, frames: &mut Vec<Bytes>) -> Result<usize, ReadEnd> {
        let count = match self.stream.read_chunks(&mut self.chunks).await {
            Ok(Some(count)) => count,
            Ok(None) if self.decoder.is_between_frames() => return Err(ReadEnd::Closed),
            Ok(None) => return Err(ReadEnd::Malformed(Malformed::Truncated)),
            Err(_) => return Err(ReadEnd::Closed),
        };
        let mut bytes = 0;
        for chunk in &mut self.chunks[..count] {
            bytes += chunk.len();
            self.decoder.push(std::mem::take(chunk), frames).map_err(ReadEnd::Malformed)?;
        }
        Ok(bytes)
    }

    /// Returns the length of the incomplete frame, if there is one and its length is known.
    pub(crate) fn unfinished(&self) -> Option<usize> {
        self.decoder.unfinished()
    }
}

/// Reads one frame, or returns None at the end of the stream. Allocates memory only for bytes that
/// have arrived.
pub(crate) async fn read_frame(stream: &mut RecvStream, bytes_max: usize) -> Result<Option<Bytes>, NetError> {
    let Some(first) = stream.read_chunk(1, true).await.map_err(NetError::lost)? else {
        return Ok(None);
    };
    let mut length = [first.bytes[0], 0, 0, 0];
    stream.read_exact(&mut length[1..]).await.map_err(NetError::lost)?;
    let length = u32::from_le_bytes(length) as usize;
    check_length(length, bytes_max)?;
    let mut frame = BytesMut::new();
    while frame.len() < length {
        let chunk = stream.read_chunk(length - frame.len(), true).await.map_err(NetError::lost)?;
        let chunk = chunk.ok_or_else(|| NetError::lost(Malformed::Truncated))?;
        frame.extend_from_slice(&chunk.bytes);
    }
    Ok(Some(frame.freeze()))
}

/// Checks that a frame can have this length.
pub(crate) fn check_length(bytes: usize, max: usize) -> Result<(), NetError> {
    if bytes > max { Err(NetError::TooLarge { bytes: bytes as u64, max: max as u64 }) } else { Ok(()) }
}

/// An outgoing frame.
#[derive(Debug)]
pub(crate) struct Frame {
    /// The id of the request, on a request stream.
    pub(crate) id: Option<u64>,
    /// The body, or its first part.
    pub(crate) body: Bytes,
    /// The other parts of the body.
    pub(crate) rest: Vec<Bytes>,
    /// The charge for the frame's memory. It ends when the other side has received the frame.
    pub(crate) charge: Option<Charge>,
}

impl Frame {
    /// Creates a frame without a charge.
    pub(crate) fn free(id: Option<u64>, body: Bytes) -> Frame {
        Frame { id, body, rest: Vec::new(), charge: None }
    }

    /// The length of the body, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.body.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }
}

/// Combines many frames into a few chunks, and writes them with one call.
pub(crate) struct FrameWriter {
    buffer: BytesMut,
    /// The charge for the frames in the buffer.
    charge: Option<Charge>,
    chunks: Vec<Bytes>,
}

impl FrameWriter {
    /// Maximum size of one buffer, in bytes. A buffer is freed only when the other side has
    /// received all of it, so more data goes into several buffers.
    const BUFFER_BYTES_MAX: usize = 128 << 10;

    pub(crate) fn new() -> FrameWriter {
        FrameWriter { buffer: BytesMut::new(), charge: None, chunks: Vec::new() }
    }

    /// Writes all frames in order, and returns the number of bytes. Not cancel-safe: after a
    /// cancelled call, the stream cannot be used any more.
    pub(crate) async fn write(&mut self, stream: &mut SendStream, frames: &mut Vec<Frame>) -> Result<usize, NetError> {
        self.encode(frames);
        let bytes = self.chunks.iter().map(Bytes::len).sum();
        let written = stream.write_all_chunks(&mut self.chunks).await;
        self.chunks.clear();
        written.map(|()| bytes).map_err(NetError::lost)
    }

    fn encode(&mut self, frames: &mut Vec<Frame>) {
        let mut buffered: usize = frames.iter().map(FrameWriter::buffered).sum();
        for frame in frames.drain(..) {
            let room = FrameWriter::buffered(&frame);
            if self.buffer.capacity() - self.buffer.len() < room {
                self.flush();
                self.buffer = BytesMut::with_capacity(buffered.min(FrameWriter::BUFFER_BYTES_MAX));
            }
            buffered -= room;
            let id_bytes = if frame.id.is_some() { ID_BYTES } else { 0 };
            let length =
                u32::try_from(id_bytes + frame.bytes()).expect("the length of a frame is checked when it is queued");
            let Frame { id, body, rest, charge } = frame;
            self.buffer.put_u32_le(length);
            if let Some(id) = id {
                self.buffer.put_u64_le(id);
            }
            if body.len() <= COPY_BYTES_MAX {
                self.buffer.put_slice(&body);
                match (&mut self.charge, charge) {
                    (Some(all), Some(one)) => all.absorb(one),
                    (all, one) => *all = all.take().or(one),
                }
            } else {
                self.flush();
                self.chunks.push(attach(body, charge));
            }
            if !rest.is_empty() {
                self.flush();
                self.chunks.extend(rest);
            }
        }
        self.flush();
    }

    /// The number of bytes of a frame that are copied into the buffer.
    fn buffered(frame: &Frame) -> usize {
        LENGTH_BYTES + ID_BYTES + if frame.body.len() <= COPY_BYTES_MAX { frame.body.len() } else { 0 }
    }

    fn flush(&mut self) {
        if !self.buffer.is_empty() {
            self.chunks.push(attach(self.buffer.split().freeze(), self.charge.take()));
        }
    }
}

fn attach(bytes: Bytes, charge: Option<Charge>) -> Bytes {
    match charge {
        Some(charge) => charge.attach(bytes),
        None => bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(bodies: &[Vec<u8>], id: Option<u64>) -> Vec<u8> {
        let mut writer = FrameWriter::new();
        let mut frames: Vec<Frame> = bodies.iter().map(|body| Frame::free(id, Bytes::copy_from_slice(body))).collect();
        writer.encode(&mut frames);
        writer.chunks.concat()
    }

    fn decoded(bytes: &[u8], cut: usize, max: usize) -> Result<(Vec<Bytes>, bool), Malformed> {
        let mut decoder = Decoder::new(max);
        let mut frames = Vec::new();
        for chunk in bytes.chunks(cut) {
            decoder.push(Bytes::copy_from_slice(chunk), &mut frames)?;
        }
        Ok((frames, decoder.is_between_frames()))
    }

    #[test]
    fn frames_survive_any_cutting_into_packets() {
        let bodies: Vec<Vec<u8>> =
            [0, 1, 3, 4, 5, 255, 256, COPY_BYTES_MAX, COPY_BYTES_MAX + 1, 70_000, 0, 0, 12, 300_000, 1]
                .iter()
                .enumerate()
                .map(|(at, length)| vec![at as u8; *length])
                .collect();
        let bytes = encoded(&bodies, None);
        for cut in [1, 2, 3, 4, 5, 7, 64, 1_200, 6_500, 65_536, bytes.len()] {
            let (frames, whole) = decoded(&bytes, cut, 300_000).expect("these are frames");
            assert_eq!(frames, bodies, "cut into {cut}");
            assert!(whole);
        }
    }

    #[test]
    fn a_frame_inside_one_packet_is_not_copied() {
        let bytes = Bytes::from(encoded(&[vec![7; 100], vec![8; 100]], None));
        let mut frames = Vec::new();
        Decoder::new(1_000).push(bytes.clone(), &mut frames).expect("these are frames");
        assert_eq!(frames[1].as_ptr(), bytes[108..].as_ptr());
    }

    #[test]
    fn a_length_beyond_the_limit_is_malformed_however_it_arrives() {
        let bytes = encoded(&[vec![1; 10], vec![1; 11]], None);
        for cut in [1, 3, 14, 15, 100] {
            assert_eq!(decoded(&bytes, cut, 10).expect_err("too long"), Malformed::TooLong(11));
        }
    }

    #[test]
    fn random_bytes_are_frames_or_malformed_but_never_a_panic() {
        let mut random = outboard_raft::SplitMix64::new(7);
        let mut next = move || random.below(1 << 24) as usize;
        for _ in 0..2_000 {
            let mut decoder = Decoder::new(300);
            let mut frames = Vec::new();
            for _ in 0..next() % 20 {
                let chunk: Vec<u8> = (0..next() % 40).map(|_| (next() % 3) as u8).collect();
                if decoder.push(Bytes::from(chunk), &mut frames).is_err() {
                    break;
                }
            }
            assert!(frames.iter().all(|frame| frame.len() <= 300));
        }
    }

    #[test]
    fn a_claimed_length_allocates_little() {
        let mut decoder = Decoder::new(PEER_FRAME_BYTES_MAX);
        let mut frames = Vec::new();
        let claim = (PEER_FRAME_BYTES_MAX as u32).to_le_bytes();
        decoder.push(Bytes::copy_from_slice(&claim), &mut frames).expect("within the limit");
        decoder.push(Bytes::from_static(b"abc"), &mut frames).expect("within the limit");
        assert!(decoder.partial.capacity() <= 2 * TRUST_BYTES, "{} bytes", decoder.partial.capacity());
        assert!(frames.is_empty() && !decoder.is_between_frames());
    }

    #[test]
    fn a_frame_in_parts_arrives_whole() {
        let parts = || ["ab", "", "cde"].map(|part| Bytes::copy_from_slice(part.as_bytes())).to_vec();
        let mut frames: Vec<Frame> = (0..2).map(|_| Frame { rest: parts(), ..Frame::free(None, "<".into()) }).collect();
        let mut writer = FrameWriter::new();
        writer.encode(&mut frames);
        let (frames, _) = decoded(&writer.chunks.concat(), 4, 10).expect("these are frames");
        assert_eq!(frames, ["<abcde", "<abcde"]);
    }

    #[test]
    fn ids_stand_before_bodies_and_small_frames_share_a_chunk() {
        let mut writer = FrameWriter::new();
        let mut frames: Vec<Frame> = (0..100).map(|id| Frame::free(Some(id), Bytes::from_static(b"xy"))).collect();
        writer.encode(&mut frames);
        assert_eq!(writer.chunks.len(), 1);
        let (frames, _) = decoded(&writer.chunks[0], 9, 10).expect("these are frames");
        assert_eq!(frames.len(), 100);
        assert_eq!(&frames[99][..], b"\x63\0\0\0\0\0\0\0xy");
    }
}
