/* The command logs of SLOWLOG and COMMANDLOG: slow commands, large requests and large replies. All
 * lcores share them. Each log lists its entries newest first, and numbers them separately.
 *
 * Any lcore. A lock is held only to link and unlink entries. Entries are reference-counted, so a
 * reader copies pointers under the lock and replies outside it. An entry keeps at most 32 arguments
 * of 128 bytes, without passwords (redact.h), and 1 KB of the client's name. A command is not
 * recorded if there is no memory for its entry. */
#pragma once
#include <stdint.h>
#include "command.h"
#include "config.h"
#include "worker.h"

enum slowlog_kind { SLOWLOG_SLOW, SLOWLOG_LARGE_REQUEST, SLOWLOG_LARGE_REPLY, SLOWLOG_KINDS };

struct slowlog; /* the logs of all kinds */

struct slowlog *slowlog_new(void);
void slowlog_free(struct slowlog *logs);

/* ---- reading; a lowered maximum length is applied first ---- */

uint64_t slowlog_len(const struct worker *w, enum slowlog_kind kind);
void slowlog_clear(const struct worker *w, enum slowlog_kind kind);
/* Replies with an array of the newest entries, at most max. Returns false, without a reply, when
 * out of memory. */
bool slowlog_reply(const struct worker *w, enum slowlog_kind kind, struct reply *r, uint64_t max);

/* ---- recording: after the command has run, outside any lock ---- */

/* Adds an entry, unless the command has CMD_SKIP_SLOWLOG. value is in microseconds or bytes. */
void slowlog_note(const struct call *c, enum slowlog_kind kind, uint64_t value);
/* Adds an entry for each size that reaches its threshold. */
void slowlog_note_sizes(const struct call *c, size_t request_bytes, size_t reply_bytes);
/* Returns the size of the request in RESP, even if it was an inline command. Yields if `paced` is
 * set and the call runs in time slices. */
size_t slowlog_request_bytes(struct call *c, bool paced);

/* As slowlog_note_sizes(), but measures the request exactly only if it may be large. */
static inline void slowlog_note_call(struct call *c, size_t reply_bytes)
{
    enum { FRAMING_MAX = 25 }; /* "$", a length and two CRLFs */
    const struct config *config = c->worker->config;
    size_t request_max = FRAMING_MAX * ((size_t)c->argc + 1);
    for (uint32_t i = 0; i < c->argc; i++)
        request_max += c->argv[i].len;
    if (likely_false(request_max >= (uint64_t)config->commandlog_request_bytes ||
                     reply_bytes >= (uint64_t)config->commandlog_reply_bytes))
        slowlog_note_sizes(c, slowlog_request_bytes(c, false), reply_bytes);
}
