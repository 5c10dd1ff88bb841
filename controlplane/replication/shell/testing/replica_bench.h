/* Test fixture for the replication shell of a replica. The test plays the lcore, the primary and
 * the node's write barriers. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "links.h"
#include "qsbr.h"
#include "replication_shell.h"

#define ID_A "aaaaaaaaaabbbbbbbbbbccccccccccdddddddddd"
#define ID_B "bbbbbbbbbbaaaaaaaaaaccccccccccdddddddddd"

static struct bench {
    struct repl_shared *shared;
    struct repl_shell *shell;
    struct mailbox control, lcore;
    struct mailbox *lcores[1];
    struct links *links;
    struct link *link;            /* opened last */
    struct link *probe;           /* of the lag; it is not counted, and never connects */
    struct primary_link *primary; /* handed over last */
    unsigned opened, closed;      /* the control thread's links */
    unsigned ends, answered;
    unsigned barriers;
    struct replica_seat *seat; /* a replica of this node; NULL: none */
    unsigned seat_answers, emptied;
    bool was_cut;       /* the replica was disconnected before the last barrier request */
    bool follows, logs; /* as last requested */
    bool log_on, loading;
    uint64_t log_end, keys;
    char error[ADMIN_ERROR_SIZE];
    char sent[1024]; /* the last bytes sent to the primary */
} b;

/* ---- the node ---- */

static inline struct primary_log host_log(void *arg)
{
    return (struct primary_log){.on = b.log_on, .end = b.log_end};
}

static inline void host_follow(void *arg, bool follows, bool logs)
{
    b.barriers++;
    b.was_cut = b.seat && b.seat->was_cut;
    b.follows = follows;
    b.logs = logs;
}

static inline uint64_t host_none(void *arg)
{
    return 0;
}

static inline enum json_rules host_json_rules(void *arg, uint32_t *version)
{
    *version = JSON_VERSION_UNKNOWN;
    return JSON_RULES_REDIS;
}

static inline uint64_t host_keys(void *arg)
{
    return b.keys;
}

static inline bool host_is_loading(void *arg)
{
    return b.loading;
}

static inline void host_take(void *link, void *worker, struct stream *stream, struct slice unused)
{
}

static inline void lcore_mail(struct link *link, struct link_mail *mail, void *worker)
{
    bool is_up = repl_view_get(b.shared)->link == REPL_LINK_CONNECTED;
    if (mail == &link->open && is_up && b.probe == nullptr) {
        b.probe = link;
    } else if (mail == &link->end && link == b.probe) {
        b.probe = nullptr;
        link_mail_post_control(&link->released);
    } else if (mail == &link->open) {
        b.link = link;
        b.opened++;
    } else if (mail == &link->end) {
        b.closed++;
        b.primary = link->take ? link->take_arg : NULL;
        link_mail_post_control(&link->released);
    } else if (mail == &link->out.mail) {
        assert_true(link->out.len < sizeof(b.sent));
        memcpy(b.sent, link->out.data, link->out.len);
        b.sent[link->out.len] = '\0';
        link_mail_post_control(&link->out.mail);
    }
}

static inline void run(void)
{
    while (mailbox_run(&b.lcore, NULL, 64) + mailbox_run(&b.control, NULL, 64) > 0)
        ;
}

static inline void on_end(struct mail *mail, void *worker)
{
    b.ends++;
}

/* Simulates the completion of the barrier. */
static inline void role_changes(void)
{
    struct role_news *news = calloc(1, sizeof(*news));
    assert_non_null(news);
    *news = (struct role_news){.follows = b.follows, .logged = b.log_on};
    b.log_on = b.logs;
    repl_shell_role(b.shell, news);
    run();
}

/* Does not call clock_init(), which is slow and needed only once. */
static inline void bench_begin(void)
{
    qsbr_register();
    config_publish(config_new());
    b = (struct bench){.shared = calloc(1, sizeof(*b.shared))};
    assert_true(b.shared && mailbox_init(&b.control) && mailbox_init(&b.lcore));
    b.lcores[0] = &b.lcore;
    b.links = links_new(&b.control, lcore_mail);
    links_start(b.links, b.lcores, 1);
    const struct repl_host host = {.shared = b.shared,
                                   .log = host_log,
                                   .follow = host_follow,
                                   .key_count = host_keys,
                                   .json_rules = host_json_rules,
                                   .is_loading = host_is_loading,
                                   .saves = host_none,
                                   .take = host_take,
                                   .take_rdb_channel = host_take,
                                   .take_main_channel = host_take};
    b.shell = repl_shell_new(&host);
    repl_shell_connect(b.shell, b.links, &b.control);
}

static inline int setup(void **state)
{
    clock_init();
    bench_begin();
    return 0;
}

static inline int teardown(void **state)
{
    run();
    repl_shell_stop(b.shell);
    run();
    repl_shell_free(b.shell);
    links_free(b.links);
    mailbox_fini(&b.control);
    mailbox_fini(&b.lcore);
    free(b.shared);
    qsbr_unregister();
    return 0;
}

/* ---- clients ---- */

static inline void on_answer(struct mail *mail, void *receiver)
{
    struct admin_request *request = container_from(mail, struct admin_request, mail);
    strcpy(b.error, request->error);
    b.answered++;
    admin_request_free(request);
}

static inline void replicaof_from(const char *host, const char *port, bool in_exec)
{
    const struct slice words[] = {slice_str(host), slice_str(port)};
    struct admin_request *request = admin_request_new(ADMIN_REPLICAOF, words, 2);
    assert_non_null(request);
    request->reply_to = &b.lcore;
    request->reply = on_answer;
    request->in_exec = in_exec;
    if (repl_shell_serve(b.shell, request) == ADMIN_DONE)
        admin_request_answer(request);
    run();
}

static inline void replicaof(const char *host, const char *port)
{
    replicaof_from(host, port, false);
}

static inline const struct repl_view *view(void)
{
    return repl_view_get(b.shared);
}

/* ---- the primary ---- */

static inline void says(const char *text)
{
    b.link->in.len = strlen(text);
    memcpy(b.link->in.data, text, b.link->in.len);
    link_mail_post_control(&b.link->in.mail);
    run();
}

static inline void answers(const char *psync)
{
    link_mail_post_control(&b.link->connected);
    run();
    says("+PONG\r\n");
    says("+OK\r\n+OK json-bloom\r\n+OK\r\n");
    says(psync);
    assert_non_null(b.primary);
    b.primary->end.run = on_end;
}

static inline void lcore_sends(struct mail *mail)
{
    mail_post(&b.control, mail);
    run();
}

/* Makes the node a fully synchronized replica at offset 100. */
static inline void follow(void)
{
    replicaof("10.0.0.1", "6379");
    role_changes();
    answers("+FULLRESYNC " ID_A " 100\r\n");
    b.log_end = 100;
    lcore_sends(&b.primary->synced);
}
