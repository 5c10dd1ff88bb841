/* What the files of TLS share. */
#pragma once
#include <stdatomic.h>
#include "check.h"
#include "tls_seal.h"
#include "tls_stream.h"

#define TLS_HEADER_BYTES 5
#define TLS_PLAIN_MAX 16384
#define TLS_CIPHERED_MAX (TLS_PLAIN_MAX + 2048) /* RFC 5246, 6.2.3; TLS 1.3 allows less */
#define TLS_HELLO_BYTES (2 * TLS_CIPHERED_MAX)  /* collected for a step, and one piece more */
#define TLS_SPARE_MAX 4
#define TLS_LOG_LINES_MAX 10 /* about peers, a second and lcore */

/* Also the list that a stream is in: first in, first out, since since_us. */
enum tls_state {
    TLS_CONNECTING, /* below is */
    TLS_HELLO,      /* nothing has come that a helper could look at */
    TLS_HELPED,     /* a helper has ssl and handshake */
    TLS_ANSWERED,   /* the peer's next part is to come */
    TLS_OPEN,
    TLS_CLOSING, /* the user has left, some of what it queued has not */
    TLS_FAILED,  /* the user hears of it by mail */
    TLS_GONE, /* below and the user have left; somebody still has its mail or its place in a list */
    TLS_STATES
};

struct tls_handshake {
    SSL_CTX *ctx; /* until there is an SSL object */
    char *host;   /* SNI; NULL: none */
    uint8_t *in;  /* what the peer has sent; some may be left when the handshake is over */
    size_t in_len, in_at, in_size;
    size_t in_whole;   /* where the records end that are there in full */
    struct outbuf out; /* for the peer, of one step */
    struct tls_secrets secrets;
    bool may_seal;        /* the SSL object may be replaced by struct tls_seal */
    struct tls_sent sent; /* with may_seal */
    uint32_t steps;
    enum { STEP_MORE, STEP_DONE, STEP_FAILED } step;
    char why[160];
};

/* One decrypted record, until its bytes are consumed. */
struct tls_plain {
    struct tls_plain *next; /* of the spare ones */
    uint32_t at, len;
    uint8_t data[TLS_SEAL_HEADER + TLS_SEALED_MAX];
};

struct tls_stream {
    struct stream stream; /* first: the user's */
    struct tls *tls;
    struct stream *below;            /* NULL: it has ended */
    SSL *ssl;                        /* NULL: before the handshake; after it, if there is seal */
    struct tls_seal *seal;           /* the records of TLS 1.3 on the side of a server */
    struct tls_plain *part;          /* with seal: of the record that is being read */
    struct tls_handshake *handshake; /* NULL: and nothing is left of what came with it */
    struct tls_plain *plain;         /* NULL: nothing is decrypted */
    struct tls_stream *next, *prev;  /* of the same state */
    struct tls_stream *flush_next;
    struct mail mail; /* to a helper and back; or to ourselves, to tell the user of the end */
    uint64_t since_us;

    /* The record that is being read (tls_bio.c): one call of OpenSSL gets no more than that. With
     * seal, header is what has come of a KeyUpdate, which is as long. */
    uint8_t header[TLS_HEADER_BYTES], header_len;
    uint16_t record_left;
    bool record_over;
    bool wrote;              /* for the peer, below has not been told */
    bool owes_update;        /* with seal: new keys of ours, before the next data */
    uint32_t records;        /* both ways, since keys were renewed for their number */
    uint32_t empty_record_s; /* when the last record without data arrived */

    uint8_t state;         /* enum tls_state */
    uint8_t why;           /* with TLS_FAILED: enum stream_end */
    uint8_t busy;          /* calls of ours that still need it */
    uint8_t empty_records; /* records without data in a row, see TLS_EMPTY_RECORDS_MAX */
    uint8_t answers;       /* of ours to such, since the peer has last taken something */
    bool is_server, in_flush, mail_out;
    bool prioritized; /* tls_prioritize() */
    bool user_left;
    bool below_eof;
    bool eof, eof_notified;
    _Atomic(bool) abandoned; /* while a helper has it: both sides have left; w: owner */
};

struct tls_list {
    struct tls_stream *first, *last;
    uint32_t count;
};

struct tls {
    struct tls_options options;
    struct tls_list lists[TLS_STATES];
    struct tls_stream *flush_first, *flush_last;
    struct mail turn; /* keeps the owner awake while something is to be flushed */
    bool turn_out;
    struct tls_plain *spare;
    unsigned spare_count;
    uint32_t key_records; /* TLS_KEY_RECORDS; a test does not wait so long */
    uint64_t logged_us;   /* a second in which lines about peers were logged, and how many */
    uint32_t logged;
    _Atomic(uint32_t) helped; /* streams that helpers have; w: both */
    uint8_t gathered[TLS_PLAIN_MAX];
};

static inline struct tls_stream *tls_of(struct stream *s)
{
    return (struct tls_stream *)s;
}

static inline uint64_t tls_now_us(const struct tls *t)
{
    return *t->options.now_us;
}

/* ---- tls_stream.c ---- */
/* To the end of that state's list. */
void tls_state_set(struct tls_stream *s, enum tls_state state);
/* Ends it: with the peer in order, so that it gets an alert; the user hears of it by mail. */
void tls_fail(struct tls_stream *s, enum stream_end why);
/* The same for what the peer has done, with a line in the log. what: "handshake", "connection". */
void tls_fail_because(struct tls_stream *s, const char *what, const char *why);
/* Ends an open connection because an allocation failed. Returns false. */
bool tls_fail_for_memory(struct tls_stream *s);
/* The peer sends no more. */
void tls_notify_later(struct tls_stream *s);
/* The handshake is over. */
void tls_opened(struct tls_stream *s);
/* All that the user has queued is on its way. */
void tls_finish(struct tls_stream *s);
/* Around what may call the user, who may end it; leave() frees it then. */
void tls_enter(struct tls_stream *s);
void tls_leave(struct tls_stream *s);

/* ---- tls_handshake.c ---- */
/* Returns NULL if there is no memory; the reference to ctx is not taken then. */
struct tls_handshake *tls_handshake_new(SSL_CTX *ctx, const char *host);
void tls_handshake_free(struct tls_stream *s);
/* The same, if nothing is left that came with it. */
void tls_handshake_trim(struct tls_stream *s);
/* Something has come from below, or below is connected. */
void tls_handshake_continue(struct tls_stream *s);

/* ---- tls_bio.c ---- */
/* Any thread. False: out of memory. */
bool tls_bio_attach(struct tls_stream *s);
/* Bytes of the peer that OpenSSL has not read yet. */
struct slice tls_source(const struct tls_stream *s);
void tls_source_consume(struct tls_stream *s, size_t len);
/* A record, or a message, has begun, and is not there in full. */
static inline bool tls_record_begun(const struct tls_stream *s)
{
    return s->header_len > 0 || s->part != NULL;
}

/* ---- tls_records.c ---- */
/* Whether there is something decrypted; else decrypts the next record. */
bool tls_receive(struct tls_stream *s);
void tls_plain_drop(struct tls_stream *s);
struct tls_plain *tls_plain_take(struct tls *t); /* NULL: out of memory */
void tls_plain_release(struct tls *t, struct tls_plain *plain);
/* After a record without data. False: there were too many, and it has ended. */
bool tls_count_empty_record(struct tls_stream *s);
void tls_flush_later(struct tls_stream *s);
/* What OpenSSL says of the last error on this thread. */
void tls_error_text(char *text, size_t size);

/* ---- tls_sealed.c: with seal ---- */
/* The next record with data, to s->plain. False: there is none yet, or it has ended. */
bool tls_sealed_receive(struct tls_stream *s);
#define TLS_SEALED_DATA_MAX (OUTBUF_EXACT_MAX - TLS_SEAL_BYTES)
/* Both return false if there is no memory for the record or new keys: the connection must end. */
bool tls_sealed_send(struct tls_stream *s, const uint8_t *data, size_t len);
/* New keys for both ways: ours at once, the peer's when it has heard of it. */
bool tls_sealed_key_update(struct tls_stream *s);
/* The last record. */
void tls_sealed_close_notify(struct tls_stream *s);
