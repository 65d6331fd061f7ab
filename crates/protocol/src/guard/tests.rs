//! Tests the guard together with the decoder that it protects.

use std::alloc::{self, GlobalAlloc, System};
use std::cell::Cell;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use proptest::prelude::*;

use super::*;
use crate::messages::*;
use crate::request::RequestHeader;
use crate::versions::{APIS, ApiKey, is_flexible};
use crate::wire::put_uvarint;

/// An allocator that counts the bytes that the current thread allocates.
struct Counting;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: every call goes unchanged to the system's allocator. The counting only touches an integer of the
// thread.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: alloc::Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size());
        // SAFETY: the caller keeps the same promises.
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, pointer: *mut u8, layout: alloc::Layout) {
        // SAFETY: the caller keeps the same promises.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

/// The result of decoding: the number of remaining bytes and the request encoded again, and the allocated
/// bytes.
struct Decoded {
    result: Option<(usize, BytesMut)>,
    allocated: usize,
}

fn decode_as<T: Decodable + Encodable>(body: &Bytes, version: i16) -> Decoded {
    let mut input = body.clone();
    let before = ALLOCATED.get();
    let request = T::decode(&mut input, version);
    let allocated = ALLOCATED.get() - before;
    let result = request.ok().map(|request| {
        let mut again = BytesMut::new();
        request.encode(&mut again, version).unwrap();
        (input.len(), again)
    });
    Decoded { result, allocated }
}

/// Whether the struct lacks some fields of this version, and so writes their defaults.
fn omits_fields(key: i16, version: i16) -> bool {
    matches!(key, ApiKey::STREAMS_GROUP_HEARTBEAT | ApiKey::STREAMS_GROUP_DESCRIBE) && version == 1
}

fn default_of<T: Default + Encodable>(version: i16) -> Option<Bytes> {
    let mut out = BytesMut::new();
    T::default().encode(&mut out, version).ok()?;
    Some(out.freeze())
}

macro_rules! decoders {
    ($($key:ident => $request:ident,)+) => {
        fn decode(key: i16, version: i16, body: &Bytes) -> Decoded {
            match key {
                $(ApiKey::$key => decode_as::<$request>(body, version),)+
                _ => panic!("no request {key}"),
            }
        }

        fn default_request(key: i16, version: i16) -> Option<Bytes> {
            match key {
                $(ApiKey::$key => default_of::<$request>(version),)+
                _ => panic!("no request {key}"),
            }
        }

        fn decode_response(key: i16, version: i16, body: &Bytes) -> Decoded {
            match key {
                $(ApiKey::$key => decode_as::<<$request as KafkaRequest>::Response>(body, version),)+
                _ => panic!("no response {key}"),
            }
        }
    };
}

each_request!(decoders);

/// Writes random requests from the table. The decoder must be able to read them.
struct Writer {
    form: Form,
    seed: u64,
    nulls: bool,
    tags: bool,
    out: BytesMut,
}

impl Writer {
    fn random(&mut self, below: u64) -> u64 {
        self.seed ^= self.seed << 13;
        self.seed ^= self.seed >> 7;
        self.seed ^= self.seed << 17;
        (self.seed >> 11) % below
    }

    fn fields(&mut self, fields: &[Field]) {
        let version = self.form.version;
        for field in fields.iter().filter(|field| field.tag.is_none() && field.is_in(version)) {
            self.value(&field.shape);
        }
        if !self.form.flexible {
            return;
        }
        let known = fields.iter().filter(|field| field.tag.is_some() && field.is_in(version));
        let known: Vec<_> = known.filter(|_| self.tags && self.random(2) == 0).collect();
        let unknown = if self.tags { self.random(3) as u32 } else { 0 };
        put_uvarint(known.len() as u32 + unknown, &mut self.out);
        for field in known {
            let outer = std::mem::take(&mut self.out);
            self.value(&field.shape);
            let value = std::mem::replace(&mut self.out, outer);
            put_uvarint(field.tag.unwrap().into(), &mut self.out);
            put_uvarint(value.len() as u32, &mut self.out);
            self.out.put_slice(&value);
        }
        for tag in 0..unknown {
            put_uvarint(1000 + tag, &mut self.out);
            let len = self.random(6) as u32;
            put_uvarint(len, &mut self.out);
            self.out.put_bytes(b'k', len as usize);
        }
    }

    fn length(&mut self, len: u64, flexible: bool, short: bool) {
        match (flexible, short) {
            (true, _) => put_uvarint(len as u32 + 1, &mut self.out),
            (false, true) => self.out.put_i16(len as i16),
            (false, false) => self.out.put_i32(len as i32),
        }
    }

    fn null(&mut self, short: bool) -> bool {
        let null = self.nulls && self.random(6) == 0;
        if null {
            match (self.form.flexible, short) {
                (true, _) => self.out.put_u8(0),
                (false, true) => self.out.put_i16(-1),
                (false, false) => self.out.put_i32(-1),
            }
        }
        null
    }

    fn count(&mut self) -> u64 {
        if self.null(false) {
            return 0;
        }
        let count = self.random(4);
        self.length(count, self.form.flexible, false);
        count
    }

    fn value(&mut self, shape: &Shape) {
        match *shape {
            Shape::Fixed(1) => self.out.put_u8(1),
            Shape::Fixed(size) => (0..size).for_each(|_| {
                let byte = self.random(256) as u8;
                self.out.put_u8(byte);
            }),
            Shape::Str | Shape::Bytes => {
                let short = matches!(shape, Shape::Str);
                if !self.null(short) {
                    let len = self.random(200);
                    self.length(len, self.form.flexible, short);
                    self.out.put_bytes(b'k', len as usize);
                }
            }
            Shape::List(element) => (0..self.count()).for_each(|_| self.value(element)),
            Shape::Structs(fields, _) => (0..self.count()).for_each(|_| self.fields(fields)),
            Shape::Object(fields) => self.fields(fields),
            Shape::NullableObject(fields) => {
                let some = self.random(2) as i8;
                self.out.put_i8(if some == 1 { 1 } else { -1 });
                if some == 1 {
                    self.fields(fields);
                }
            }
        }
    }
}

/// The key and the fields of a request or a response.
#[derive(Clone, Copy)]
struct Request {
    key: i16,
    fields: &'static [Field],
}

fn every_request() -> impl Iterator<Item = (Request, i16)> {
    every_version(|api| api.request)
}

fn every_version(fields: fn(&Api) -> &'static [Field]) -> impl Iterator<Item = (Request, i16)> {
    APIS.iter().flat_map(move |api| {
        api.versions.clone().map(move |version| (Request { key: api.key, fields: fields(api) }, version))
    })
}

fn random_request(request: Request, version: i16, seed: u64, nulls: bool, tags: bool) -> Bytes {
    let form = Form { version, flexible: is_flexible(request.key, version) };
    let mut writer = Writer { form, seed: seed | 1, nulls, tags, out: BytesMut::new() };
    writer.fields(request.fields);
    writer.out.freeze()
}

/// Checks a body. If the guard accepts it, the decoder must not panic and must stay within the memory bound.
fn assert_safe(key: i16, version: i16, body: &Bytes) {
    let Ok(checked) = check(key, version, body) else { return };
    let decoded = decode(key, version, body);
    // The first slice of a frame allocates a counter. An error allocates its message and perhaps a backtrace.
    let slack = if decoded.result.is_some() { 64 } else { 64 * 1024 };
    assert!(
        decoded.allocated <= checked.decoded_bytes + slack,
        "{key} version {version}: {} bytes, {checked:?}, {body:?}",
        decoded.allocated
    );
    if let Some((left, _)) = decoded.result {
        assert_eq!(left, body.len() - checked.body_len, "{key} version {version}: {body:?}");
    }
}

/// The smallest encoded size of a struct.
fn min_len(fields: &[Field], form: Form) -> usize {
    let present = fields.iter().filter(|field| field.tag.is_none() && field.is_in(form.version));
    let sizes = present.map(|field| match field.shape {
        Shape::Fixed(size) => size,
        Shape::Object(fields) => min_len(fields, form),
        Shape::NullableObject(_) => 1,
        _ if form.flexible => 1,
        Shape::Str => 2,
        _ => 4,
    });
    sizes.sum::<usize>() + usize::from(form.flexible)
}

fn assert_never_amplified(key: i16, fields: &[Field], form: Form) {
    for field in fields.iter().filter(|field| field.is_in(form.version)) {
        if let Shape::Structs(fields, memory) = field.shape {
            let len = min_len(fields, form);
            assert!(memory as usize <= MAX_AMPLIFICATION * len, "{key} {form:?}: {memory} from {len}");
        }
        if let Shape::Structs(fields, _) | Shape::Object(fields) | Shape::NullableObject(fields) = field.shape
        {
            assert_never_amplified(key, fields, form);
        }
    }
}

#[test]
fn request_without_unknown_tagged_fields_never_exceeds_the_memory_bound() {
    for (request, version) in every_request() {
        let form = Form { version, flexible: is_flexible(request.key, version) };
        assert_never_amplified(request.key, request.fields, form);
    }
}

#[test]
fn memory_estimate_is_within_twice_the_actual_allocation() {
    let count = 10_000;
    let mut body = BytesMut::new();
    body.put_u8(1);
    put_uvarint(count + 1, &mut body);
    (0..count).for_each(|_| body.put_slice(&[1, 0, 0, 0]));
    body.put_u8(0);
    let body = body.freeze();
    let checked = check(ApiKey::LEAVE_GROUP, 5, &body).unwrap();
    let allocated = decode(ApiKey::LEAVE_GROUP, 5, &body).allocated;
    assert!(
        allocated <= checked.decoded_bytes && allocated > checked.decoded_bytes / 2,
        "{allocated} {checked:?}"
    );
}

#[test]
fn requests_with_default_values_are_accepted() {
    let mut passed = 0;
    for (request, version) in every_request() {
        let Some(body) = default_request(request.key, version) else { continue };
        assert_eq!(check(request.key, version, &body).unwrap().body_len, body.len());
        passed += 1;
    }
    assert!(passed > 200, "{passed}");
}

#[test]
fn recorded_requests_are_accepted_and_round_trip() {
    for line in include_str!("../../testdata/requests.txt").lines() {
        let frame: Bytes = hex::decode(line).unwrap().into();
        let header = RequestHeader::parse(&frame).unwrap();
        let (key, version) = (header.api_key, header.api_version);
        let body = frame.slice(header.body_start..);
        let checked = check(key, version, &body).unwrap_or_else(|error| panic!("{key} {version}: {error}"));
        assert_eq!(checked.body_len, body.len(), "{key} {version}");
        let (_, again) = decode(key, version, &body).result.unwrap();
        assert_eq!(again, body, "{key} {version}");
    }
}

#[test]
fn counts_larger_than_the_body_are_rejected() {
    let lies: [(i16, i16, &[u8]); 5] = [
        (ApiKey::METADATA, 0, &[0x7f, 0xff, 0xff, 0xff]),
        (ApiKey::METADATA, 0, &[0x03, 0x37, 0xf9, 0x80]),
        (ApiKey::METADATA, 12, &[0xff, 0xff, 0xff, 0xff, 0x0f]),
        (ApiKey::PRODUCE, 9, &[0, 0, 1, 0, 0, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x08]),
        (ApiKey::HEARTBEAT, 4, &[1, 0, 0, 0, 0, 1, 0, 0xff, 0xff, 0xff, 0xff, 0x0f]),
    ];
    for (key, version, body) in lies {
        assert!(matches!(check(key, version, body), Err(GuardError::Malformed(_))), "{key}");
    }
    assert!(matches!(check(ApiKey::METADATA, 99, &[]), Err(GuardError::Unknown { .. })));
    assert!(matches!(check(-1, 0, &[]), Err(GuardError::Unknown { .. })));
    let subscription = [0x7f, 0xff, 0xff, 0xff, 0, 0];
    assert!(check_embedded(Embedded::ConsumerSubscription, 3, &subscription).is_err());
}

#[test]
fn string_longer_than_32767_bytes_is_rejected() {
    use crate::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let checked = |len| {
        let value = StrBytes::from_string("x".repeat(len));
        let config = AlterableConfig::default().with_value(Some(value));
        let resource = AlterConfigsResource::default().with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let mut body = BytesMut::new();
        request.encode(&mut body, 1).unwrap();
        check(ApiKey::INCREMENTAL_ALTER_CONFIGS, 1, &body).map(drop)
    };
    assert_eq!(checked(32_767), Ok(()));
    assert_eq!(checked(32_768), Err(GuardError::Malformed(DecodeError::Length(32_768))));
    let request = SyncGroupRequest::default().with_assignments(vec![
        sync_group_request::SyncGroupRequestAssignment::default().with_assignment(vec![0; 40_000].into()),
    ]);
    let mut body = BytesMut::new();
    request.encode(&mut body, 5).unwrap();
    assert!(check(ApiKey::SYNC_GROUP, 5, &body).is_ok(), "bytes may be longer");
}

#[test]
fn array_lengths_and_tagged_field_counts_over_kafkas_limits_are_rejected() {
    let partitions = |count: u32| {
        let mut body = BytesMut::from(&[2, 1][..]);
        put_uvarint(count + 1, &mut body);
        body.put_bytes(0, count as usize * 4 + 2);
        check(ApiKey::DESCRIBE_LOG_DIRS, 4, &body).map(drop)
    };
    assert_eq!(
        (partitions(1_000_000), partitions(1_000_001)),
        (Ok(()), Err(DecodeError::Length(1_000_001).into()))
    );
    let mut body = BytesMut::from(&[1, 1][..]);
    put_uvarint(10_001, &mut body);
    assert_eq!(check(ApiKey::API_VERSIONS, 4, &body), Err(DecodeError::Length(10_001).into()));
}

#[test]
fn requests_decode_from_slices_and_buffers() {
    let body = default_request(ApiKey::METADATA, 12).unwrap();
    let request: MetadataRequest = super::decode(12, body.clone()).unwrap();
    assert_eq!(request, super::decode(12, &body[..]).unwrap());
    assert!(matches!(super::decode::<HeartbeatRequest>(0, &[0xff; 30][..]), Err(GuardError::Undecodable)));
}

#[test]
fn memory_bound_for_requests_does_not_apply_to_responses() {
    // No error, no message, the type of a topic, its name, no keys and no tags.
    let result = [0, 0, 0, 2, 2, b't', 1, 0];
    let (mut body, count) = (BytesMut::new(), 200_000);
    body.put_i32(0);
    put_uvarint(count + 1, &mut body);
    (0..count).for_each(|_| body.put_slice(&result));
    body.put_u8(0);
    let checked = check_response(ApiKey::DESCRIBE_CONFIGS, 4, &body).unwrap();
    assert!(checked.decoded_bytes > max_decoded(body.len()));
}

#[test]
fn request_with_many_unknown_tagged_fields_exceeds_the_memory_bound() {
    let element = [1, 1, 200, 1, 0];
    let mut body = BytesMut::new();
    let count = 10_000;
    put_uvarint(count + 1, &mut body);
    (0..count).for_each(|_| body.put_slice(&element));
    body.put_slice(&[0, 0, 0, 0]);
    let result = check(ApiKey::METADATA, 9, &body);
    assert!(matches!(result, Err(GuardError::Amplified { .. })), "{result:?}");
}

#[test]
fn consumer_subscriptions_and_assignments_are_accepted_in_every_version() {
    let topic = StrBytes::from_static_str("plain");
    let partition =
        consumer_protocol_subscription::TopicPartition::default().with_topic(TopicName(topic.clone()));
    let mut subscription = ConsumerProtocolSubscription::default().with_topics(vec![topic]);
    for version in 0..=3 {
        if version >= 1 {
            subscription.owned_partitions = vec![partition.clone().with_partitions(vec![1, 2])];
        }
        let mut out = BytesMut::new();
        subscription.encode(&mut out, version).unwrap();
        let checked = check_embedded(Embedded::ConsumerSubscription, version, &out).unwrap();
        assert_eq!(checked.body_len, out.len());
        let mut out = BytesMut::new();
        ConsumerProtocolAssignment::default().encode(&mut out, version).unwrap();
        let checked = check_embedded(Embedded::ConsumerAssignment, version, &out).unwrap();
        assert_eq!(checked.body_len, out.len());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn guard_and_decoder_consume_the_same_bytes_of_random_requests(
        seed in any::<u64>(),
        tags in any::<bool>(),
    ) {
        for (request, version) in every_request() {
            let body = random_request(request, version, seed, false, tags);
            let checked = check(request.key, version, &body);
            let checked = checked.unwrap_or_else(|error| panic!("{} {version}: {error}", request.key));
            prop_assert_eq!(checked.body_len, body.len());
            let decoded = decode(request.key, version, &body);
            let (left, again) = decoded.result.unwrap_or_else(|| panic!("{} {version}", request.key));
            prop_assert_eq!(left, 0);
            if !tags && !omits_fields(request.key, version) {
                prop_assert_eq!(again, body, "{} {}", request.key, version);
            }
        }
    }

    #[test]
    fn guard_and_decoder_consume_the_same_bytes_of_random_responses(
        seed in any::<u64>(),
        tags in any::<bool>(),
    ) {
        for (response, version) in every_version(|api| api.response) {
            let (key, body) = (response.key, random_request(response, version, seed, false, tags));
            let checked = check_response(key, version, &body);
            let checked = checked.unwrap_or_else(|error| panic!("{key} {version}: {error}"));
            prop_assert_eq!(checked.body_len, body.len());
            let decoded = decode_response(key, version, &body);
            let (left, again) = decoded.result.unwrap_or_else(|| panic!("{key} {version}"));
            prop_assert_eq!(left, 0, "{} {}", key, version);
            prop_assert!(decoded.allocated <= checked.decoded_bytes + 64, "{key} {version}");
            if !tags && !omits_fields(key, version) {
                prop_assert_eq!(again, body, "{} {}", key, version);
            }
        }
    }

    #[test]
    fn mutated_requests_never_panic_or_exceed_the_memory_bound(seed in any::<u64>(), at in any::<usize>(), byte in any::<u8>()) {
        for (request, version) in every_request() {
            let body = random_request(request, version, seed, true, true);
            assert_safe(request.key, version, &body);
            assert_safe(request.key, version, &body.slice(..at % (body.len() + 1)));
            for (offset, byte) in [(0, byte), (1, 0xff), (2, 0), (3, 0x7f), (5, 0x80)] {
                let mut mutated = BytesMut::from(&body[..]);
                if !mutated.is_empty() {
                    let at = at.wrapping_add(offset) % mutated.len();
                    mutated[at] = byte;
                }
                assert_safe(request.key, version, &mutated.freeze());
            }
        }
    }

    #[test]
    fn random_bytes_never_panic_or_exceed_the_memory_bound(noise in proptest::collection::vec(any::<u8>(), 0..200)) {
        let body = Bytes::from(noise);
        for (request, version) in every_request() {
            assert_safe(request.key, version, &body);
        }
    }
}

#[test]
fn offset_fetch_with_50000_topic_ids_is_accepted() {
    // The group "g" without a member, and then 50,000 topics, each with the partition 0.
    let mut body = vec![2, 2, b'g', 0, 0xff, 0xff, 0xff, 0xff, 0xd1, 0x86, 0x03];
    for id in 1..=50_000_u128 {
        body.extend(id.to_be_bytes().into_iter().chain([2, 0, 0, 0, 0, 0]));
    }
    body.extend([0, 0, 0]);
    let request: crate::messages::OffsetFetchRequest = super::decode(10, Bytes::from(body)).unwrap();
    assert_eq!(request.groups[0].topics.as_ref().map(Vec::len), Some(50_000));
}
