#include "transaction.h"
#include <stdlib.h>
#include "check.h"
#include "log.h"
#include "metrics.h"
#include "out_of_memory.h"
#include "reserve.h"
#include "session_private.h"

/* Queued commands and watched keys that a transaction's end frees itself. */
#define FREE_AT_ONCE_MAX 256
/* A command within these limits shares one allocation with its arguments. */
#define SHORT_ARGS_MAX 32
#define SHORT_BYTES_MAX 4096

static struct transaction *transaction_of(struct session *s)
{
    if (!s->transaction) {
        struct transaction *t = must_malloc(sizeof(*t));
        *t = (struct transaction){.worker = s->worker, .end = &t->first};
        s->transaction = t;
    }
    return s->transaction;
}

void transaction_begin(struct session *s)
{
    transaction_of(s)->database = s->database;
    s->flags |= SESSION_MULTI;
}

void transaction_select(struct session *s, uint16_t database)
{
    s->transaction->database = database;
}

static bool queue_within_limit(struct session *s)
{
    if (likely_true(s->transaction->queue_bytes <=
                    s->worker->config->client_query_buffer_limit_bytes) ||
        s->flags & SESSION_PRIMARY)
        return true;
    metric_inc(clients_query_limit);
    log_warning(
        "Closing client id=%llu whose transaction is over the query buffer limit: %zu bytes",
        (unsigned long long)s->id, s->transaction->queue_bytes);
    session_close(s, false);
    return false;
}

/* Returns a queue entry that owns the arguments, or NULL if out of memory. */
static struct queued_command *queued_new(struct session *s, const struct slice *argv, uint32_t argc)
{
    size_t size = argc * sizeof(*argv);
    for (uint32_t i = 0; i < argc && argc <= SHORT_ARGS_MAX; i++)
        size += argv[i].len;
    bool is_short = argc <= SHORT_ARGS_MAX && size <= SHORT_BYTES_MAX;
    struct queued_command *q = malloc(sizeof(*q) + (is_short ? size : 0));
    if (!q)
        return NULL;
    *q = (struct queued_command){.args.size = size, .argv = q->copied, .argc = argc};
    if (is_short) {
        uint8_t *bytes = (uint8_t *)(q->copied + argc);
        for (uint32_t i = 0; i < argc; bytes += argv[i++].len) {
            if (argv[i].len > 0)
                memcpy(bytes, argv[i].data, argv[i].len);
            q->copied[i] = slice_from(bytes, argv[i].len);
        }
        return q;
    }
    if (!session_args_keep(s, argv, argc, &q->args)) {
        free(q);
        return NULL;
    }
    q->argv = q->args.argv;
    return q;
}

bool transaction_queue(struct session *s, const struct command *cmd, uint32_t command_flags,
                       const struct slice *argv, uint32_t argc)
{
    struct transaction *t = s->transaction;
    if (s->flags & SESSION_MULTI_FAILED || atomic_load_explicit(&t->dirty, memory_order_relaxed))
        return true;
    struct queued_command *q = queued_new(s, argv, argc);
    if (!q) {
        session_out_of_memory(s, "its transaction");
        return false;
    }
    q->command = cmd;
    q->database = t->database;
    if (q->args.bytes)
        t->taken = q;
    *t->end = q;
    t->end = &q->next;
    t->common_flags = t->count ? t->common_flags & command_flags : command_flags;
    t->count++;
    t->queue_bytes += q->args.size + sizeof(*q);
    t->command_flags |= command_flags;
    t->arg_count += argc;
    return queue_within_limit(s);
}

void transaction_watch(struct session *s, const struct key *key)
{
    struct transaction *t = transaction_of(s);
    for (struct chain_node *n = chain_first(&t->watched_table, key->hash); n; n = chain_next(n)) {
        const struct key *other = &container_from(n, struct watched_key, node)->key;
        if (other->slot == key->slot && slice_equal(other->name, key->name))
            return;
    }
    struct watched_key *k = malloc(sizeof(*k) + key->name.len);
    if (!k) {
        atomic_store_explicit(&t->dirty, true, memory_order_relaxed);
        session_out_of_memory(s, "a watched key");
        return;
    }
    *k = (struct watched_key){.watch = {.name = k->name, .name_len = key->name.len},
                              .key = *key,
                              .database = s->database};
    memcpy(k->name, key->name.data, key->name.len);
    k->key.name.data = k->name;
    ks_watch(s->worker->ks, key, &k->watch, &t->dirty);
    k->node.hash = key->hash;
    MUST(chain_table_add(&t->watched_table, &k->node));
    if (!t->watched)
        session_count_add(&s->worker->sessions->watchers, 1);
    k->next = t->watched;
    t->watched = k;
    t->watched_bytes += sizeof(*k) + k->key.name.len;
    database_index_add(&s->worker->sessions->watched_keys, k->database, &k->in_database);
}

/* False: none is left. */
static bool unwatch_some(struct transaction *t, uint32_t *budget)
{
    for (; t->watched && *budget > 0; --*budget) {
        struct watched_key *k = t->watched;
        t->watched = k->next;
        t->watched_bytes -= sizeof(*k) + k->key.name.len;
        if (!t->watched)
            session_count_add(&t->worker->sessions->watchers, -1);
        chain_table_remove(&t->watched_table, &k->node);
        database_index_remove(&k->in_database);
        ks_unwatch(t->worker->ks, &k->watch);
        free(k);
    }
    return t->watched != NULL;
}

bool transaction_unwatch_some(struct session *s, uint32_t budget)
{
    struct transaction *t = s->transaction;
    if (!t || unwatch_some(t, &budget))
        return t != NULL;
    atomic_store_explicit(&t->dirty, false, memory_order_relaxed);
    return false;
}

static void watched_key_move(struct worker *w, struct database_member *member)
{
    struct watched_key *k = container_from(member, struct watched_key, in_database);
    if (key_move(&k->key, w->ks->databases[k->database]))
        ks_watch_move(w->ks, &k->watch, k->key.slot);
}

void transactions_follow_databases(struct worker *w)
{
    database_index_follow(&w->sessions->watched_keys, w, watched_key_move);
}

static struct queued_command *queue_shift(struct transaction *t)
{
    struct queued_command *q = t->first;
    t->first = q->next;
    if (!t->first)
        t->end = &t->first;
    return q;
}

void transaction_shift(struct session *s)
{
    struct transaction *t = s->transaction;
    struct queued_command *q = queue_shift(t);
    if (q == t->taken)
        t->taken = NULL;
    session_args_return(s, &q->args);
    free(q);
}

/* True: all of it. */
static bool transaction_free_some(struct transaction *t, uint32_t *budget)
{
    if (unwatch_some(t, budget))
        return false;
    for (; t->first && *budget > 0; --*budget) {
        struct queued_command *q = queue_shift(t);
        if (q->args.argv)
            kept_args_free(&q->args);
        free(q);
    }
    if (t->first)
        return false;
    free(t);
    return true;
}

void transaction_trash_free(struct session_list *l, uint32_t budget)
{
    while (l->trash && budget > 0) {
        struct transaction *t = l->trash, *next = t->trash_next;
        if (transaction_free_some(t, &budget))
            l->trash = next;
    }
}

/* The burst may still parse the buffer that a queued command keeps. */
static void query_return(struct session *s, const struct transaction *t)
{
    if (s->flags & SESSION_QUERY_KEPT && t->taken && t->taken->args.bytes == s->input->query) {
        t->taken->args.bytes = NULL;
        s->flags &= ~(uint32_t)SESSION_QUERY_KEPT;
    }
}

void transaction_discard(struct session *s)
{
    struct transaction *t = s->transaction;
    struct session_list *l = s->worker->sessions;
    uint32_t budget = FREE_AT_ONCE_MAX;
    s->flags &= ~(uint32_t)(SESSION_MULTI | SESSION_MULTI_FAILED);
    if (!t)
        return;
    s->transaction = NULL;
    query_return(s, t);
    if (transaction_free_some(t, &budget))
        return;
    t->trash_next = l->trash;
    l->trash = t;
}

size_t transaction_mem_bytes(const struct session *s)
{
    const struct transaction *t = s->transaction;
    return t ? sizeof(*t) + t->queue_bytes + t->watched_bytes : 0;
}
