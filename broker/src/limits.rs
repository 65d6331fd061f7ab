//! Limits on connections, memory and CPU time, and client quotas. They keep one client from starving the
//! others.
//!
//! The table lists the limits of a node, including those that other crates enforce. [`memory`] derives the
//! defaults from the memory of the node.
//!
//! | Resource | Limit | Module |
//! |---|---|---|
//! | Connections | Kafka's `max.connections*` properties. Each client has a share of 3/4 of the file descriptor limit, and of the free memory | `connections`, `net::quotas` |
//! | Open segments | 1/8 of the file descriptor limit; others are reopened on demand | `storage::open_files` |
//! | Request memory | `queued.max.request.bytes` | `net::budget` |
//! | Request size | `socket.request.max.bytes` | `net::connection` |
//! | Buffers above 2 MiB, and the handling of large requests | The free memory of the process | `protocol::memory`, `shortage` |
//! | Responses whose size depends on the node's state | The free memory of the process, after a wait of up to 20 s | `protocol::long_response`, `api::call::long` |
//! | Decoded request | 4 times its size plus 8 MiB, or 64 times its size if it is small | `protocol::guard` |
//! | Incomplete request | 30 s for the rest and its memory, renewed whenever 4 KiB arrive | `net::connection::timeouts` |
//! | Unread responses | `connections.max.idle.ms`, or 20 s while others need their memory | `net::connection::timeouts` |
//! | Decompressed batch | 64 times its compressed size, at least 16 MiB and at most 256 MiB | `protocol::compress` |
//! | Decompression | A connection yields after 128 KiB, and above 1 MiB it uses other threads, up to 8 at a time; gzip, zstd, recompression and errors count for more | `decompression` |
//! | Requests of 128 KiB or more (except Produce), or with large responses | One at a time, on another thread | `heavy_requests` |
//! | Duplicate entries in a request | Limited where each one costs a full response | `protocol::guard::repeats` |
//! | Regular expressions | 32 KiB, 1 MiB compiled, 32 classes such as `\pL`; 2 s in ListTransactions | `coordinator::pattern` |
//! | Group member metadata | 1/4 of the memory, or of `queued.max.request.bytes` if that is set | `coordinator::group::member_memory` |
//! | Streams topology | 100,000 partitions and 10,000 subtopologies | `coordinator::group::streams::topology` |
//! | Ids and fetch sessions | Kafka's properties; the memory budget limits the partitions in sessions | `fetch_session` |
//! | Keystore or truststore | A regular file of up to 8 MiB | `net::tls::small_file` |
//! | Validation of a new keystore | One at a time, on another thread, with a 10 s timeout | `config::certificates` |
//! | Authentication | 10 s in total; 40 KiB for the TLS handshake and for each SASL message | `net::login` |
//! | Control API of `dev` | 256 connections, 192 requests per route, 96 MiB for bodies above 64 KiB | `dev::http` |
//! | All brokers of `dev` | Together 5/8 of the file descriptor limit, and the memory of one node | `node::process::limits` |

pub(crate) mod client_quotas;
pub(crate) mod connections;
pub(crate) mod conversion;
pub(crate) mod decompression;
pub(crate) mod heavy_requests;
pub(crate) mod memory;
pub(crate) mod shortage;
pub(crate) mod startup_gate;
