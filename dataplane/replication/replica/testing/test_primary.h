/* A primary for a test node: a stream that is built in memory, and the control
 * thread's end of the link. The link is on the last lcore, whose thread calls these functions. */
#pragma once
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "follower.h"
#include "repl_log.h"
#include "test_node.h"

struct test_primary {
    struct test_node *node;
    struct worker *worker;
    struct test_stream *tcp; /* NULL: there is no link */
    struct primary_link link;
    struct mailbox control;
    bool gone, released;
    char *bytes; /* the whole stream */
    size_t len, size, sent;
};

/* Appends a command to the stream. Its arguments are separated by spaces. */
__attribute__((format(printf, 2, 3))) static inline void primary_say(struct test_primary *p,
                                                                     const char *format, ...)
{
    char *line;
    va_list args;
    unsigned words = 1;
    va_start(args, format);
    int len = vasprintf(&line, format, args);
    va_end(args);
    CHECK(len > 0);
    for (const char *at = line; *at; at++)
        words += *at == ' ';
    size_t need = p->len + (size_t)len + 16 * ((size_t)words + 1);
    if (need > p->size) {
        p->size = 2 * need;
        p->bytes = realloc(p->bytes, p->size);
        CHECK(p->bytes);
    }
    p->len += (size_t)sprintf(p->bytes + p->len, "*%u\r\n", words);
    for (char *rest = line, *word; (word = strsep(&rest, " "));)
        p->len += (size_t)sprintf(p->bytes + p->len, "$%zu\r\n%s\r\n", strlen(word), word);
    free(line);
}

/* Returns the replica's offset. */
static inline uint64_t primary_applied(const struct test_primary *p)
{
    return repl_log_end(test_node_shared(p->node)->repl_log);
}

/* Sends at most `most` further bytes of the stream, in segments. */
static inline void primary_send(struct test_primary *p, size_t most)
{
    size_t end = most < p->len - p->sent ? p->sent + most : p->len;
    while (p->sent < end) {
        size_t len = end - p->sent < 8000 ? end - p->sent : 8000;
        test_stream_push(p->tcp, p->bytes + p->sent, len);
        p->sent += len;
    }
}

static inline void primary_on_gone(struct mail *mail, void *p)
{
    ((struct test_primary *)p)->gone = true;
}

static inline void primary_on_released(struct mail *mail, void *arg)
{
    struct test_primary *p = arg;
    p->released = true;
    test_stream_free(p->tcp);
    p->tcp = NULL;
}

/* Runs the mail that the link has sent to the control thread. */
static inline void primary_poll(struct test_primary *p)
{
    (void)mailbox_run(&p->control, p, 64);
}

/* Opens a link that continues at the replica's offset. */
static inline void primary_connect(struct test_primary *p)
{
    p->tcp = test_stream_new("10.0.0.1:6379");
    p->sent = primary_applied(p);
    p->link = (struct primary_link){.control = &p->control,
                                    .offset = p->sent,
                                    .gone.run = primary_on_gone,
                                    .released.run = primary_on_released};
    p->gone = p->released = false;
    follower_take(&p->link, p->worker, &p->tcp->stream, slice_from(NULL, 0));
}

static inline void primary_ask_end(struct test_primary *p)
{
    mail_post(&p->worker->mailbox, &p->link.end);
}

/* Makes a replica with a link. */
static inline void primary_init(struct test_primary *p, unsigned lcores)
{
    *p = (struct test_primary){.node = test_node_new(lcores)};
    p->worker = test_worker(p->node, lcores - 1);
    CHECK(mailbox_init(&p->control));
    atomic_store(&test_node_shared(p->node)->follows, true);
    ks_follow(p->worker->ks->shared, true);
    primary_connect(p);
}

static inline void primary_fini(struct test_primary *p)
{
    if (p->tcp) {
        primary_ask_end(p);
        test_node_run(p->node);
        primary_poll(p);
        CHECK(p->released);
    }
    test_node_free(p->node);
    mailbox_fini(&p->control);
    free(p->bytes);
}
