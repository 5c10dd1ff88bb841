#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "load_client.h"
#include "stream.h"

#define KEY_BYTES 11 /* "key:" and seven digits */
#define NUMBER_BYTES 7
#define NUMBER_FIRST 1000000 /* so that it has no leading zeros */
#define NUMBERS_MAX 64
#define TEMPLATE_BYTES_MAX 4000
#define VALUE_COPY_MAX 4096 /* longer values are queued by reference */
#define MAIL_BURST 64
#define PROGRESS_SAMPLE_US 100000

/* One encoded command, and where its numbers stand. */
struct load_template {
    size_t len;
    unsigned count;
    uint16_t numbers[NUMBERS_MAX];
    uint8_t bytes[TEMPLATE_BYTES_MAX];
};

struct load_client {
    struct load *load;
    struct stream *stream;
    struct reply_count replies;
    uint64_t expected; /* replies.replies when the pipeline is answered */
    uint64_t sent_us;
    bool logging_in;
};

static size_t word_encoded_len(const char *word, size_t len)
{
    size_t encoded = len;
    for (const char *p = word; p < word + len; p++)
        encoded += *p == '#' ? NUMBER_BYTES - 1 : 0;
    return encoded;
}

static void template_put(struct load_template *t, const char *text, size_t len)
{
    for (const char *p = text; p < text + len; p++) {
        if (*p == '#') {
            t->numbers[t->count++] = (uint16_t)t->len;
            t->len += NUMBER_BYTES;
        } else {
            t->bytes[t->len++] = (uint8_t)*p;
        }
    }
}

/* NULL: too long, or no memory. */
static struct load_template *template_new(const char *words)
{
    struct load_template *t = calloc(1, sizeof(*t));
    unsigned count = 0, numbers = 0;
    char head[24];
    for (const char *p = words; *p; p++) {
        count += *p != ' ' && (p == words || p[-1] == ' ');
        numbers += *p == '#';
    }
    if (!t || numbers > NUMBERS_MAX ||
        word_encoded_len(words, strlen(words)) + (count + 1) * sizeof(head) > sizeof(t->bytes)) {
        free(t);
        return NULL;
    }
    template_put(t, head, (size_t)snprintf(head, sizeof(head), "*%u\r\n", count));
    for (const char *word = words; *(word += strspn(word, " "));) {
        size_t len = strcspn(word, " ");
        int n = snprintf(head, sizeof(head), "$%zu\r\n", word_encoded_len(word, len));
        template_put(t, head, (size_t)n);
        template_put(t, word, len);
        template_put(t, "\r\n", 2);
        word += len;
    }
    return t;
}

static bool tls_init(struct load *l)
{
    if (!mailbox_init(&l->mailbox))
        return false;
    l->tls = tls_new(&(struct tls_options){.home = &l->mailbox, .now_us = &l->now_us});
    l->tls_context = SSL_CTX_new(TLS_client_method());
    if (l->tls == NULL || l->tls_context == NULL ||
        SSL_CTX_set_min_proto_version(l->tls_context, TLS1_3_VERSION) != 1)
        return false;
    const char *cert = l->plan.cert_file, *key = l->plan.key_file ? l->plan.key_file : cert;
    return cert == NULL ||
           (SSL_CTX_use_certificate_chain_file(l->tls_context, cert) == 1 &&
            SSL_CTX_use_PrivateKey_file(l->tls_context, key, SSL_FILETYPE_PEM) == 1);
}

void load_flush(struct load *l)
{
    if (l->tls == NULL)
        return;
    mailbox_run(&l->mailbox, l, MAIL_BURST);
    tls_flush(l->tls);
}

void load_fini(struct load *l)
{
    if (l->tls != NULL) {
        tls_free(l->tls);
        SSL_CTX_free(l->tls_context);
        mailbox_fini(&l->mailbox);
    }
    free(l->clients);
    free(l->value);
    free(l->template);
}

bool load_init(struct load *l, const struct load_plan *plan, const struct load_share *share)
{
    l->plan = *plan;
    if (plan->fill)
        l->plan.command = LOAD_SET;
    rng_seed(&l->rng, share->seed);
    l->filled = share->fill_first;
    l->fill_end = share->fill_end;
    l->client_max = share->clients;
    l->clients = calloc(share->clients, sizeof(*l->clients));
    l->value = malloc(plan->value_bytes + 1);
    if (l->clients == NULL || l->value == NULL || (plan->tls && !tls_init(l)))
        return false;
    memset(l->value, 'v', plan->value_bytes);
    if (l->plan.command == LOAD_WORDS)
        l->template = template_new(plan->words);
    return l->plan.command != LOAD_WORDS || l->template != NULL;
}

static void put_number(uint8_t *at, uint64_t number)
{
    for (int i = NUMBER_BYTES - 1; i >= 0; i--) {
        at[i] = (uint8_t)('0' + number % 10);
        number /= 10;
    }
}

static void put_key(uint8_t *at, uint64_t number)
{
    memcpy(at, "key:", 4);
    put_number(at + 4, number);
}

static void queue_words(struct load *l, struct outbuf *out)
{
    const struct load_template *t = l->template;
    uint8_t *at = outbuf_reserve_exact(out, t->len);
    memcpy(at, t->bytes, t->len);
    for (unsigned i = 0; i < t->count; i++)
        put_number(at + t->numbers[i], NUMBER_FIRST + rng_below(&l->rng, l->plan.keys));
    outbuf_commit(out, t->len);
}

static uint64_t next_key(struct load *l)
{
    return l->plan.fill ? l->filled++ : rng_below(&l->rng, l->plan.keys);
}

static void queue_command(struct load *l, struct outbuf *out)
{
    static const char ping[] = "*1\r\n$4\r\nPING\r\n", get[] = "*2\r\n$3\r\nGET\r\n$11\r\n",
                      set[] = "*3\r\n$3\r\nSET\r\n$11\r\n";
    if (l->plan.command == LOAD_PING) {
        outbuf_append(out, ping, sizeof(ping) - 1);
        return;
    }
    if (l->plan.command == LOAD_WORDS) {
        queue_words(l, out);
        return;
    }
    const char *head = l->plan.command == LOAD_GET ? get : set;
    size_t head_len = sizeof(get) - 1;
    uint8_t *at = outbuf_reserve_exact(out, head_len + KEY_BYTES + 2);
    memcpy(at, head, head_len);
    put_key(at + head_len, next_key(l));
    memcpy(at + head_len + KEY_BYTES, "\r\n", 2);
    outbuf_commit(out, head_len + KEY_BYTES + 2);
    if (l->plan.command == LOAD_SET) {
        char length[24];
        int n = snprintf(length, sizeof(length), "$%u\r\n", l->plan.value_bytes);
        outbuf_append(out, length, (size_t)n);
        if (l->plan.value_bytes <= VALUE_COPY_MAX)
            outbuf_append(out, l->value, l->plan.value_bytes);
        else
            outbuf_append_ref(out, l->value, l->plan.value_bytes, NULL, NULL);
        outbuf_append(out, "\r\n", 2);
    }
}

static void send_pipeline(struct load_client *c)
{
    struct load *l = c->load;
    unsigned n = l->plan.pipeline;
    if (l->plan.fill && l->fill_end - l->filled < n)
        n = (unsigned)(l->fill_end - l->filled);
    if (n == 0) {
        l->resting++;
        return;
    }
    for (unsigned i = 0; i < n; i++)
        queue_command(l, &c->stream->out);
    c->expected += n;
    c->sent_us = l->now_us;
    c->stream->ops->kick(c->stream);
}

static void queue_bulk(struct outbuf *out, struct slice word)
{
    char length[24];
    outbuf_append(out, length, (size_t)snprintf(length, sizeof(length), "$%zu\r\n", word.len));
    outbuf_append(out, word.data, word.len);
    outbuf_append(out, "\r\n", 2);
}

static void client_connected(struct stream *s)
{
    struct load_client *c = s->user;
    const struct load_plan *plan = &c->load->plan;
    if (plan->user == NULL && plan->password.len == 0) {
        c->load->connected++;
        return;
    }
    outbuf_append(&s->out, plan->user != NULL ? "*3\r\n" : "*2\r\n", 4);
    queue_bulk(&s->out, slice_str("AUTH"));
    if (plan->user != NULL)
        queue_bulk(&s->out, slice_str(plan->user));
    queue_bulk(&s->out, plan->password);
    c->logging_in = true;
    s->ops->kick(s);
}

/* Prints the first error reply that begins in these bytes. It stops before a quoted command, which
 * may contain the password. */
static void error_print(struct slice bytes)
{
    const char *text = (const char *)bytes.data, *end = text + bytes.len;
    const char *at = text[0] == '-' ? text : memmem(text, bytes.len, "\n-", 2);
    if (at == NULL)
        return;
    at += at[0] == '-' ? 1 : 2;
    const char *quote = memmem(at, (size_t)(end - at), ", with args", 11);
    int len = 0;
    while (at + len < (quote != NULL ? quote : end) && at[len] >= ' ' && len < 200)
        len++;
    fprintf(stderr, "loadgen: the server replied %.*s\n", len, at);
}

/* Handles the reply to AUTH, or an error with which the server rejects the connection. */
static void login_finish(struct load_client *c)
{
    if (c->replies.errors > 0) {
        c->load->broken++;
        c->stream->ops->abort(c->stream);
        return;
    }
    c->load->connected += c->logging_in;
    c->logging_in = false;
    c->replies.replies = 0;
}

static void client_readable(struct stream *s)
{
    struct load_client *c = s->user;
    struct load *l = c->load;
    struct slice piece;
    uint64_t before = c->replies.replies, errors = c->replies.errors, bytes = 0;
    while ((piece = s->ops->peek(s)).len > 0) {
        if (!reply_count_feed(&c->replies, piece.data, piece.len)) {
            fprintf(stderr, "loadgen: a reply is not RESP\n");
            l->broken++;
            s->ops->abort(s);
            return;
        }
        if (c->replies.errors > 0 && !l->error_printed) {
            l->error_printed = true;
            error_print(piece);
        }
        bytes += piece.len;
        s->ops->consume(s, piece.len);
    }
    if (c->expected == 0) {
        if (c->replies.replies > 0)
            login_finish(c);
        return;
    }
    l->reply_bytes += bytes;
    l->replies += c->replies.replies - before;
    l->counted.errors += c->replies.errors - errors;
    if (c->replies.replies < c->expected)
        return;
    histogram_add(&l->latency_us, l->now_us - c->sent_us);
    if (l->running)
        send_pipeline(c);
}

static void client_drained(struct stream *s)
{
}

static void client_eof(struct stream *s)
{
    struct load_client *c = s->user;
    if (c->load->broken++ == 0)
        fprintf(stderr, "loadgen: the server closed a connection\n");
    s->ops->abort(s);
}

static void client_ended(struct stream *s, enum stream_end why)
{
    struct load_client *c = s->user;
    const char *cause = why == STREAM_END_REFUSED   ? "refused; check --port"
                        : why == STREAM_END_TIMEOUT ? "timed out"
                        : c->load->plan.tls         ? "reset, or TLS failed; check --port and --cert"
                                                    : "reset";
    if (c->load->broken++ == 0)
        fprintf(stderr, "loadgen: a connection ended (%d): %s\n", (int)why, cause);
}

static const struct stream_user_ops client_ops = {client_connected, client_readable, client_drained,
                                                  client_eof, client_ended};

bool load_client_open(struct load *l, struct tcp *tcp, const struct ip_addr *server, uint16_t port)
{
    CHECK(l->client_count < l->client_max);
    struct load_client *c = &l->clients[l->client_count];
    c->load = l;
    c->stream = tcp_connect(tcp, server, port, 0, &client_ops, c);
    if (c->stream == NULL)
        return false;
    if (l->tls != NULL) {
        CHECK(SSL_CTX_up_ref(l->tls_context) == 1);
        struct stream *secured = tls_connect(l->tls, c->stream, l->tls_context, NULL);
        if (secured == NULL) {
            c->stream->ops->abort(c->stream);
            l->broken++;
            return false;
        }
        secured->user_ops = &client_ops;
        secured->user = c;
        c->stream = secured;
    }
    l->client_count++;
    return true;
}

void load_start(struct load *l)
{
    l->running = true;
    l->start_us = l->progress_us = l->now_us;
    for (unsigned i = 0; i < l->client_count; i++)
        send_pipeline(&l->clients[i]);
}

bool load_finished(const struct load *l)
{
    return l->plan.fill && l->resting == l->client_count;
}

uint64_t load_stalled_us(struct load *l)
{
    if (l->now_us < l->progress_due_us)
        return 0;
    l->progress_due_us = l->now_us + PROGRESS_SAMPLE_US;
    uint64_t queued = 0;
    for (unsigned i = 0; i < l->client_count; i++)
        queued += l->clients[i].stream->out.len;
    if (l->replies != l->progress_replies || queued != l->progress_queued)
        l->progress_us = l->now_us;
    l->progress_replies = l->replies;
    l->progress_queued = queued;
    return l->now_us - l->progress_us;
}

void load_stop(struct load *l)
{
    l->running = false;
    l->stop_us = l->now_us;
    for (unsigned i = 0; i < l->client_count; i++) {
        struct stream *s = l->clients[i].stream;
        if (l->broken == 0)
            s->ops->abort(s);
    }
}

void load_add(struct load *sum, const struct load *l)
{
    sum->connected += l->connected;
    sum->broken += l->broken;
    if (sum->start_us == 0 || (l->start_us != 0 && l->start_us < sum->start_us))
        sum->start_us = l->start_us;
    sum->stop_us = l->stop_us > sum->stop_us ? l->stop_us : sum->stop_us;
    sum->replies += l->replies;
    sum->reply_bytes += l->reply_bytes;
    sum->counted.errors += l->counted.errors;
    histogram_merge(&sum->latency_us, &l->latency_us);
}

void load_print(const struct load *l)
{
    double seconds = (double)(l->stop_us - l->start_us) / 1e6;
    printf("loadgen requests %.0f req/s\n", seconds > 0 ? (double)l->replies / seconds : 0);
    printf("loadgen answered %lu requests\n", l->replies);
    printf("loadgen received %lu bytes\n", l->reply_bytes);
    printf("loadgen p50 %lu us\n", histogram_percentile(&l->latency_us, 50));
    printf("loadgen p99 %lu us\n", histogram_percentile(&l->latency_us, 99));
    printf("loadgen p99.9 %lu us\n", histogram_percentile(&l->latency_us, 99.9));
    printf("loadgen errors %lu replies\n", l->counted.errors);
}
