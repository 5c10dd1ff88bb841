/* The fixture of the export's tests: a node with two lcores, its control thread and a target. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_view.h"
#include "export.h"
#include "test_node.h"

#define LCORES 2
#define STEPS_MAX 2000000
#define LIMIT_BYTES (1u << 20)

/* The slots of {a} and {b} move, and that of {o} stays. */
static const char *const tags[] = {"{a}", "{b}", "{o}"};

static struct fixture {
    struct test_node *node;
    struct test_client *client, *writers[LCORES];
    struct test_stream *link;
    struct mailbox control;
    struct export_job *job;
    unsigned events[EXPORT_RELEASED + 1];
    char texts[EXPORT_RELEASED + 1][EXPORT_TEXT_SIZE];
    struct outbuf wire;
    size_t link_bytes; /* that the target reads in each step */
    uint64_t most_buffered;
    struct rng rng;
} f;

/* ---- the control thread and the target ---- */

static inline void on_event(struct export_job *job, const struct export_event *event, void *control)
{
    f.events[event->kind]++;
    memcpy(f.texts[event->kind], event->text, sizeof(event->text));
}

static inline struct stream *link_connect(struct worker *w, const uint8_t address[16],
                                          uint16_t port, const struct stream_user_ops *user_ops,
                                          void *user)
{
    f.link->stream.user_ops = user_ops;
    f.link->stream.user = user;
    return &f.link->stream;
}

static inline void step(void)
{
    static uint8_t bytes[65536];
    for (unsigned i = 0; i < LCORES; i++)
        test_lcore_run(f.node, i);
    exports_run(test_worker(f.node, 0), 0);
    mailbox_run(&f.control, NULL, 64);
    outbuf_append(&f.wire, bytes, outbuf_take(&f.link->stream.out, bytes, f.link_bytes));
    uint64_t buffered = atomic_load(&f.job->buffer_bytes);
    f.most_buffered = buffered > f.most_buffered ? buffered : f.most_buffered;
}

static inline void steps(unsigned count)
{
    while (count-- > 0)
        step();
}

/* Runs until the event has come, and calls each(), which may be NULL, before every step. */
static inline void await(enum export_event_kind kind, void (*each)(void))
{
    for (unsigned i = 0; !f.events[kind]; i++) {
        assert_string_equal(f.texts[EXPORT_FAILED], "");
        assert_true(i < STEPS_MAX);
        if (each)
            each();
        step();
    }
}

static inline void push(struct test_client *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static inline void push(struct test_client *c, const char *format, ...)
{
    char *text;
    va_list args;
    va_start(args, format);
    int len = vasprintf(&text, format, args);
    va_end(args);
    assert_true(len > 0);
    test_stream_push(c->stream, text, (size_t)len);
    test_stream_push(c->stream, "\r\n", 2);
    free(text);
}

/* For a command that the export does not hold up. */
static inline const char *call(const char *command)
{
    push(f.client, "%s", command);
    test_node_run(f.node);
    return test_replies(f.client, NULL);
}

static inline void node_open(void)
{
    f.node = test_node_new(LCORES);
    test_node_config(f.node, "slot-migration-buffer-limit", "1mb");
    test_node_config(f.node, "enable-debug-command", "yes");
    f.client = test_connect(f.node, 0);
}

static inline int setup(void **state)
{
    f = (struct fixture){.link_bytes = 4096, .link = test_stream_new("10.0.0.2:6379")};
    node_open();
    assert_true(mailbox_init(&f.control));
    for (unsigned i = 0; i < LCORES; i++)
        f.writers[i] = test_connect(f.node, i);
    test_worker(f.node, 0)->connect_replication = link_connect;
    f.job = export_job_new();
    f.job->control = &f.control;
    f.job->control_run = on_event;
    f.job->extended = true;
    for (unsigned i = 0; i < 2; i++) {
        unsigned slot = key_slot(slice_str(tags[i]));
        f.job->slots[slot / 64] |= UINT64_C(1) << (slot % 64);
    }
    return 0;
}

static inline void link_open(void)
{
    export_start(test_worker(f.node, 0), f.job);
    step();
    f.link->stream.user_ops->connected(&f.link->stream);
}

static inline void snapshot_start(void)
{
    link_open();
    await(EXPORT_CONNECTED, NULL);
    export_order(f.job, EXPORT_SNAPSHOT);
}

static inline void pause_await(void (*each)(void))
{
    await(EXPORT_SNAPSHOT_SENT, each);
    export_order(f.job, EXPORT_PAUSE);
    await(EXPORT_PAUSED, each);
    while (f.link->stream.out.len > 0)
        step();
}

static inline void job_end(void)
{
    if (f.events[EXPORT_RELEASED])
        return;
    export_order(f.job, EXPORT_END);
    for (unsigned i = 0; !f.events[EXPORT_RELEASED]; i++) {
        assert_true(i < STEPS_MAX);
        step();
    }
    test_node_run(f.node);
    assert_true(f.link->aborted);
    assert_int_equal(test_node_shared(f.node)->exports, 0);
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(test_worker(f.node, i)->write_limits, 0);
}

static inline int teardown(void **state)
{
    job_end();
    test_node_free(f.node);
    export_job_free(f.job);
    test_stream_free(f.link);
    outbuf_clear(&f.wire);
    mailbox_fini(&f.control);
    return 0;
}

static inline void expect_failure(const char *part)
{
    await(EXPORT_FAILED, NULL);
    assert_non_null(strstr(f.texts[EXPORT_FAILED], part));
    assert_true(f.link->aborted);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
