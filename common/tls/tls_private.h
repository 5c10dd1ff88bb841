/* Definitions shared by the files of common/tls. */
#pragma once
#include <stdatomic.h>
#include "check.h"
#include "tls_seal.h"
#include "tls_stream.h"
#include "tls_tickets.h"

#define TLS_STALLED_GAP_US 20000
#define TLS_HEADER_BYTES 5
#define TLS_PLAIN_MAX 16384
#define TLS_CIPHERED_MAX (TLS_PLAIN_MAX + 2048) /* RFC 5246, 6.2.3; TLS 1.3 allows less */
#define TLS_HELLO_BYTES (2 * TLS_CIPHERED_MAX)  /* input per step, plus at most one chunk */
#define TLS_SPARE_MAX 4
#define TLS_LOG_LINES_MAX 10 /* log lines about peers, per second and lcore */

/* Each state has a FIFO list of its streams, ordered by since_us. */
enum tls_state {
    TLS_CONNECTING, /* the underlying stream is connecting */
    TLS_HELLO,      /* waiting for the first complete record */
    /* These three have that record, and wait for admission in this order. */
    TLS_WAITING_PREFERRED,
    TLS_WAITING,
    TLS_WAITING_REFUSED, /* closed by the user */
    TLS_HELPED,          /* a helper thread owns ssl and handshake */
    TLS_ANSWERED,        /* waiting for the peer's next flight */
    TLS_OPEN,
    TLS_CLOSING, /* closed by the user, with data still to send */
    TLS_FAILED,  /* the user will be notified by mail */
    TLS_GONE,    /* detached on both sides; mail, the flush list or a caller still refers to it */
    TLS_STATES
};

struct tls_handshake {
    SSL_CTX *ctx; /* until the SSL object is created */
    char *host;   /* SNI; NULL: none */
    uint8_t *in;  /* buffered input; may hold application data when the handshake completes */
    size_t in_len, in_at, in_size;
    size_t in_whole;   /* end offset of the complete records */
    struct outbuf out; /* output of one step */
    struct tls_secrets secrets;
    bool may_seal;        /* the SSL object may be replaced by struct tls_seal */
    struct tls_sent sent; /* used only if may_seal */
    /* See tls_identify(). The last step sets names. */
    enum tls_name_field name_field;
    struct tls_names *names;
    void (*identified)(struct stream *s, const struct tls_names *names);
    uint32_t steps;
    bool resumed;
    enum { STEP_MORE, STEP_DONE, STEP_FAILED } step;
    char why[160];
    char address[IP_ADDR_TEXT_SIZE]; /* see tls_expect_address(); empty: none */
};

/* One decrypted record, until its bytes are consumed. */
struct tls_plain {
    struct tls_plain *next; /* in the spare list */
    uint32_t at, len;
    uint8_t data[TLS_SEAL_HEADER + TLS_SEALED_MAX];
};

struct tls_stream {
    struct stream stream; /* the user's stream; must be first */
    struct tls *tls;
    struct stream *below;            /* the underlying stream; NULL after it is closed */
    SSL *ssl;                        /* NULL before the handshake, and once seal replaces it */
    struct tls_seal *seal;           /* the record layer of a TLS 1.3 server connection */
    struct tls_plain *part;          /* with seal: the partially received record */
    struct tls_handshake *handshake; /* NULL once complete and its buffered input is consumed */
    struct tls_plain *plain;         /* decrypted record, or NULL */
    struct tls_stream *next, *prev;  /* in the list of its state */
    struct tls_stream *flush_next;
    struct tls_tickets *tickets; /* tls_peer_tickets(); the last step sets it */
    struct mail mail; /* goes to a helper and back, or to the owner to report EOF or failure */
    uint64_t since_us;
    uint64_t secret_id; /* cluster_secret.h; a helper sets that of an accepted stream */

    /* The record being read (tls_bio.c); one OpenSSL call never receives more than one record. With
     * seal, header instead reassembles a KeyUpdate, which has the same length. */
    uint8_t header[TLS_HEADER_BYTES], header_len;
    uint16_t record_left;
    bool record_over;
    bool wrote;              /* output was queued, but below has not been kicked */
    bool owes_update;        /* with seal: a KeyUpdate must precede the next data */
    uint32_t records;        /* sent and received since this side last initiated a key update */
    uint32_t encrypted;      /* bytes of the user's output, wrapping around */
    uint32_t empty_record_s; /* when the last record without data arrived */

    uint8_t state;         /* enum tls_state */
    uint8_t why;           /* with TLS_FAILED: enum stream_end */
    uint8_t secret_use;    /* enum secret_use; 0: the stream uses certificates */
    uint8_t busy;          /* nesting depth of tls_enter() */
    uint8_t empty_records; /* records without data in a row, see TLS_EMPTY_RECORDS_MAX */
    uint8_t answers;       /* replies to such records since below last drained */
    bool is_server, in_flush, mail_out;
    bool prioritized; /* tls_prioritize() */
    bool preferred;   /* tls_prefer() */
    bool user_left;
    bool below_eof;
    bool eof, eof_notified;
    _Atomic(bool) abandoned; /* set by the owner if both sides detach while a helper has it */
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
    uint32_t key_records; /* TLS_KEY_RECORDS; tests lower it */
    uint64_t logged_us;   /* start of the one-second log rate limit window */
    uint32_t logged;
    uint32_t client_steps;      /* streams in TLS_HELPED that are not prioritized */
    uint32_t overload_turns;    /* handshakes admitted during overload, wrapping around */
    uint64_t oldest_replied_us; /* when the first stream of TLS_ANSWERED last got a flight */
    uint64_t next_close_us;     /* when the next stalled handshake may be replaced */
    _Atomic(uint32_t) helped;   /* streams held by helpers; w: owner and helpers */
    uint8_t gathered[TLS_PLAIN_MAX];
};

static inline struct tls_stream *tls_of(struct stream *s)
{
    return (struct tls_stream *)s;
}

static inline bool tls_is_waiting(const struct tls_stream *s)
{
    return s->state >= TLS_WAITING_PREFERRED && s->state <= TLS_WAITING_REFUSED;
}

static inline uint64_t tls_now_us(const struct tls *t)
{
    return *t->options.now_us;
}

/* ---- tls_stream.c ---- */
/* Sets the state and since_us, and moves the stream to the tail of that state's list. */
void tls_state_set(struct tls_stream *s, enum tls_state state);
/* Fails the stream. The user is notified by mail, and below is then closed gracefully so that the
 * peer receives any alert. */
void tls_fail(struct tls_stream *s, enum stream_end why);
/* Like tls_fail() with STREAM_END_ABORTED, but also logs why, subject to a rate limit. what is
 * "handshake" or "connection". */
void tls_fail_because(struct tls_stream *s, const char *what, const char *why);
/* Ends an open connection because an allocation failed. Returns false. */
bool tls_fail_for_memory(struct tls_stream *s);
/* Posts mail that notifies the user of EOF or failure, unless mail is already in flight. */
void tls_notify_later(struct tls_stream *s);
/* Completes the handshake: notifies the user and processes any queued data. */
void tls_opened(struct tls_stream *s);
/* Sends close_notify and closes below. Call it once all of the user's data is encrypted. */
void tls_finish(struct tls_stream *s);
/* Bracket any code that may call the user, who may close the stream. The outermost tls_leave() then
 * frees it, unless mail or the flush list still refers to it. */
void tls_enter(struct tls_stream *s);
void tls_leave(struct tls_stream *s);

/* ---- tls_handshake.c ---- */
/* Returns NULL if there is no memory; the reference to ctx is not taken then. */
struct tls_handshake *tls_handshake_new(SSL_CTX *ctx, const char *host);
void tls_handshake_free(struct tls_stream *s);
/* Frees the handshake state if all of its buffered input has been consumed. */
void tls_handshake_trim(struct tls_stream *s);
/* Advances the handshake after below has connected, received data or reached EOF. */
void tls_handshake_continue(struct tls_stream *s);
/* Hands the buffered records to a helper. */
void tls_step_begin(struct tls_stream *s);
/* Counts and logs the failure. The user is notified by mail. */
void tls_handshake_fail(struct tls_stream *s, const char *why);

/* ---- tls_admission.c: neither function calls a stream's user ---- */
/* Starts or queues a client's handshake, whose first record has arrived. */
void tls_admission_request(struct tls_stream *s);
/* Starts as many waiting handshakes as the limits allow. */
void tls_admission_run(struct tls *t);

/* ---- tls_bio.c ---- */
/* Attaches the BIO to s->ssl. Any thread. Returns false if out of memory. */
bool tls_bio_attach(struct tls_stream *s);
/* Returns the next received bytes that the record layer has not yet read. */
struct slice tls_source(const struct tls_stream *s);
void tls_source_consume(struct tls_stream *s, size_t len);
/* Returns true if a record or a KeyUpdate has been partially received. */
static inline bool tls_record_begun(const struct tls_stream *s)
{
    return s->header_len > 0 || s->part != NULL;
}

/* ---- tls_records.c ---- */
/* Decrypts the next record unless s->plain has one. Returns true if plaintext is available. */
bool tls_receive(struct tls_stream *s);
void tls_plain_drop(struct tls_stream *s);
struct tls_plain *tls_plain_take(struct tls *t); /* NULL: out of memory */
void tls_plain_release(struct tls *t, struct tls_plain *plain);
/* Counts a record without application data. Fails the stream and returns false above the limit. */
bool tls_count_empty_record(struct tls_stream *s);
void tls_flush_later(struct tls_stream *s);
/* Formats this thread's last OpenSSL error and clears the error queue. */
void tls_error_text(char *text, size_t size);

/* ---- tls_sealed.c: with seal ---- */
/* Decrypts the next data record into s->plain. Returns false if none is complete yet, at EOF, or if
 * the stream has failed. */
bool tls_sealed_receive(struct tls_stream *s);
#define TLS_SEALED_DATA_MAX (OUTBUF_EXACT_MAX - TLS_SEAL_BYTES)
/* Both return false if there is no memory for the record or new keys: the connection must end. */
bool tls_sealed_send(struct tls_stream *s, const uint8_t *data, size_t len);
/* Updates the sending keys immediately, and requests a KeyUpdate from the peer. */
bool tls_sealed_key_update(struct tls_stream *s);
/* Queues the close_notify alert, which must be the last record. */
void tls_sealed_close_notify(struct tls_stream *s);
