/* Replies in RESP2 or RESP3, written straight into a connection's send queue.
 *
 * Owner: the lcore of the stream. Aggregate headers are written first, so a handler must know how
 * many elements follow; a count that is not known yet is filled in afterwards (reply_defer_*). */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "bytes_copy.h"
#include "outbuf.h"
#include "slice.h"

struct error_counts;

struct reply {
    struct outbuf *out;
    uint8_t protocol;   /* 2 or 3 */
    bool muted;         /* CLIENT REPLY OFF or SKIP: everything is swallowed */
    bool failed;        /* an error was replied since this was cleared: for statistics and EXEC */
    bool failed_within; /* by EXEC: an error was the reply to one of its writes */
    struct error_counts *errors; /* of the lcore, by error code; NULL: not counted */
};

void reply_status(struct reply *r, const char *text); /* "+text" */
void reply_ok(struct reply *r);
void reply_oks(struct reply *r, uint32_t count); /* so many: at most REPLY_OKS_MAX */
#define REPLY_OKS_MAX 1024
/* "-text": text begins with the code ("ERR …", "WRONGTYPE …"); line breaks inside become blanks. */
void reply_error(struct reply *r, const char *text);
/* One that has been counted. */
void reply_error_again(struct reply *r, const char *text);
void reply_errorf(struct reply *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
void reply_i64(struct reply *r, int64_t value);
void reply_bulk(struct reply *r, struct slice value);
void reply_bulk_str(struct reply *r, const char *value);
void reply_bulk_i64(struct reply *r, int64_t value);
/* Queues value by reference when it is large; release(arg) once it is no longer needed (or at once
 * when it was copied). */
void reply_bulk_ref(struct reply *r, struct slice value, void (*release)(void *), void *arg);
/* The parts of a bulk whose bytes come in pieces: header, pieces by reply_raw(), end. */
void reply_bulk_begin(struct reply *r, size_t len);
void reply_raw(struct reply *r, struct slice bytes);
void reply_bulk_end(struct reply *r);
void reply_verbatim(struct reply *r, struct slice text); /* RESP3 "=…txt:", RESP2 bulk */
/* format: three letters; fewer are filled up with blanks. */
void reply_verbatim_as(struct reply *r, const char *format, struct slice text);
void reply_null(struct reply *r);       /* RESP2 "$-1", RESP3 "_" */
void reply_null_array(struct reply *r); /* RESP2 "*-1", RESP3 "_" */
void reply_double(struct reply *r, double value);
void reply_double_human(struct reply *r, long double value); /* without exponent, as coordinates */
void reply_bool(struct reply *r, bool value);           /* RESP2 :1 / :0 */
void reply_array(struct reply *r, uint64_t count);
void reply_map(struct reply *r, uint64_t pairs); /* RESP2: array of 2 × pairs */
void reply_set(struct reply *r, uint64_t count);
void reply_push(struct reply *r, uint64_t count); /* RESP2: array */

/* Bulks one behind the other, while nothing else writes to the queue: it hears of them at the end.
 * (All of it is inline, and no function gets its address, so that it stays in registers.) */
struct reply_bulks {
    struct reply *reply;
    uint8_t *at; /* NULL: muted, or there is no room yet */
    const uint8_t *room_end;
};

static inline void reply_bulks_begin(struct reply_bulks *b, struct reply *r)
{
    const struct outbuf_block *tail = r->muted ? NULL : r->out->tail;
    b->reply = r;
    b->at = tail ? tail->data + tail->len : NULL;
    b->room_end = tail ? tail->data + tail->capacity : NULL;
}

static inline void reply_bulks_end(const struct reply_bulks *b)
{
    const struct outbuf_block *tail = b->reply->out->tail;
    if (likely_true(b->at != NULL))
        outbuf_commit(b->reply->out, (size_t)(b->at - (tail->data + tail->len)));
}

#define REPLY_BULK_SHORT 100 /* its length has two digits at most */
extern const char reply_two_digits[2 * REPLY_BULK_SHORT + 1];

#define REPLY_BULK_INLINE 1000
#define REPLY_BULK_FRAME_BYTES (sizeof("$999\r\n\r\n") - 1)

/* Writes a bulk string of less than REPLY_BULK_INLINE bytes. Returns its end. */
static hot_inline uint8_t *reply_bulk_write(uint8_t *to, struct slice value)
{
    size_t low = value.len;
    *to++ = '$';
    if (likely_false(low >= 100)) {
        *to++ = (uint8_t)('0' + low / 100);
        low %= 100;
    }
    size_t one_digit = value.len < 10;
    memcpy(to, reply_two_digits + 2 * low + one_digit, 2);
    to += 2 - one_digit;
    memcpy(to, "\r\n", 2);
    bytes_copy(to + 2, value.data, value.len);
    memcpy(to + 2 + value.len, "\r\n", 2);
    return to + value.len + 4;
}

/* Returns true if reply_bulk_write() may write a value of len bytes at b->at. */
static inline bool reply_bulks_fit(const struct reply_bulks *b, size_t len)
{
    return len < REPLY_BULK_INLINE && len + REPLY_BULK_FRAME_BYTES <= (size_t)(b->room_end - b->at);
}

static hot_inline void reply_bulks_add(struct reply_bulks *b, struct slice value)
{
    uint16_t digits;
    if (likely_false(value.len - 10 >= REPLY_BULK_SHORT - 10 ||
                     b->room_end - b->at < REPLY_BULK_SHORT + 8)) {
        if (reply_bulks_fit(b, value.len)) {
            b->at = reply_bulk_write(b->at, value);
            return;
        }
        reply_bulks_end(b);
        reply_bulk(b->reply, value);
        reply_bulks_begin(b, b->reply);
        return;
    }
    memcpy(&digits, reply_two_digits + 2 * value.len, 2);
    uint64_t header = '$' | (uint64_t)digits << 8 | (uint64_t)('\r' | '\n' << 8) << 24;
    memcpy(b->at, &header, sizeof(header)); /* and three bytes that the value will take */
    bytes_copy(b->at + 5, value.data, value.len);
    memcpy(b->at + 5 + value.len, "\r\n", 2);
    b->at += value.len + 7;
}

/* An aggregate whose count comes later: begin notes the place, end inserts the header. kind is '*',
 * '%',
 * '~' or '>'. Elements between are kept aside, so use it where the count cannot be known. Nests. */
struct reply_deferred {
    struct outbuf *outer;
    struct outbuf inner;
};
void reply_defer_begin(struct reply *r, struct reply_deferred *d);
void reply_defer_end(struct reply *r, struct reply_deferred *d, char kind, uint64_t count);
/* In place of end: what was replied since begin is dropped. */
void reply_defer_cancel(struct reply *r, struct reply_deferred *d);

/* The errors that many commands share, with Redis' words. */
extern const char REPLY_NO_DATABASE[], REPLY_NO_SELECT[], REPLY_SAME_OBJECT[];
extern const char REPLY_WRONG_TYPE[], REPLY_NOT_INTEGER[], REPLY_NOT_FLOAT[], REPLY_SYNTAX[],
    REPLY_NO_KEY[], REPLY_OUT_OF_RANGE[], REPLY_OOM[], REPLY_NOAUTH[];
/* How often this thread has replied REPLY_OOM. It tells a command that ran out of memory, possibly
 * half-way, from one that failed for its arguments. */
extern _Thread_local uint32_t reply_oom_count;
