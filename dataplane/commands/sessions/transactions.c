/* MULTI, EXEC, DISCARD, WATCH, UNWATCH. */
#include "families.h"
#include "session.h"
#include "transaction.h"
#include "transaction_run.h"

void cmd_multi(struct call *c)
{
    if (c->session->flags & SESSION_MULTI) {
        reply_error(c->reply, "ERR MULTI calls can not be nested");
        return;
    }
    transaction_begin(c->session);
    reply_ok(c->reply);
}

void cmd_discard(struct call *c)
{
    if (!(c->session->flags & SESSION_MULTI)) {
        reply_error(c->reply, "ERR DISCARD without MULTI");
        return;
    }
    transaction_discard(c->session);
    reply_ok(c->reply);
}

static bool transaction_is_dirty(const struct session *s)
{
    return s->transaction && atomic_load_explicit(&s->transaction->dirty, memory_order_acquire);
}

void cmd_watch(struct call *c)
{
    if (c->session->flags & SESSION_MULTI) {
        reply_error(c->reply, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    /* Stop once the transaction is dirty: EXEC will fail anyway. */
    for (uint32_t i = 0; i < c->key_count && !transaction_is_dirty(c->session); i++) {
        transaction_watch(c->session, &c->keys[i]);
        call_pace(c, 4);
    }
    reply_ok(c->reply);
}

void cmd_unwatch(struct call *c)
{
    const struct transaction *t = c->session->transaction;
    if (t && call_is_long(c, t->watched_table.count))
        return;
    call_unwatch(c);
    reply_ok(c->reply);
}

void cmd_exec(struct call *c)
{
    struct session *s = c->session;
    if (!(s->flags & SESSION_MULTI)) {
        reply_error(c->reply, "ERR EXEC without MULTI");
        return;
    }
    /* A redirection takes precedence over EXECABORT, and admission checks only the first keys. */
    if (s->flags & SESSION_MULTI_FAILED && c->worker->node->cluster &&
        call_is_long(c, s->transaction->arg_count))
        return;
    if (s->flags & SESSION_MULTI_FAILED)
        reply_error(c->reply, "EXECABORT Transaction discarded because of previous errors.");
    else
        transaction_run(c);
    if (call_is_deferred(c))
        return;
    transaction_discard(s);
    session_reply_mode_apply(s);
}
