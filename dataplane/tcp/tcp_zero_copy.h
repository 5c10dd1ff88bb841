/* Sends a large frame without copying its payload into mbufs, on ports that copy it anyway (TAP and
 * vhost). The frame's segments are external buffers that point into stream.out.
 *
 * Those bytes may be freed as soon as tcp_emit() returns, so the frame is handed to the port
 * immediately. If it is still queued afterwards, its external segments are moved to a spill buffer,
 * and later frames are copied as usual until the port has freed it.
 *
 * Owner: the engine's lcore. Bound: one spill buffer of TCP_TSO_BYTES_MAX per engine, allocated on
 * first use. */
#pragma once
#include <stdint.h>

struct outbuf;
struct outbuf_cursor;
struct rte_mbuf;
struct tcp;

/* Shorter runs of contiguous bytes are copied. */
#define TCP_ZERO_COPY_BYTES_MIN 4096u
/* The limit for a run that follows an external segment, such as the last chunk of a value. It needs
 * a new mbuf in any case. */
#define TCP_ZERO_COPY_TAIL_MIN 2048u

/* Returns true if the next large frame may have external segments. In that case, call
 * tcp_zero_copy_end() once it has been passed to the netif. */
bool tcp_zero_copy_begin(struct tcp *t);
/* Makes the empty mbuf seg refer to len contiguous bytes at the cursor, and advances the cursor. */
void tcp_zero_copy_attach(struct tcp *t, struct rte_mbuf *seg, const struct outbuf *out,
                          struct outbuf_cursor *cursor, uint32_t len);
/* Afterwards no mbuf refers to stream.out. */
void tcp_zero_copy_end(struct tcp *t);
/* A frame that the port still holds keeps the spill buffer until it is freed. */
void tcp_zero_copy_free(struct tcp *t);
