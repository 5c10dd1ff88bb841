/* Admission of simple commands (command.h), the first stage of the pipeline (ADR 60).
 *
 * For such a command, most of admit()'s checks depend only on the node or the client. The *pass*
 * holds their result: the node's part for the burst, or until another kind of command has run, and
 * the client's part for its consecutive commands. It never refuses a command. One that it does not
 * cover goes through admit().
 *
 * A thread that changes the node's state must therefore wait until every lcore has ended its burst
 * before it relies on the change.
 *
 * Owner: the lcore. */
#pragma once
#include "admit_checks.h"
#include "cluster_view.h"
#include "command_hint.h"
#include "exec_worker.h"
#include "permit.h"

/* Slow paths of the functions below. */
void pass_check_node(struct worker *w);
unsigned pass_check_client(struct session *s);
bool pass_permits(const struct rules *rules, const struct command_hint *hint);

/* Issues the pass for the client of this command. Returns the traits (enum command_traits) that the
 * node and the client allow, or 0 if every command needs admit(). */
static inline unsigned pass_issue(struct worker *w, const struct command_hint *hint)
{
    struct session *s = hint->session;
    struct pass *p = &w->exec->burst.pass;
    if (likely_false(!admit_session_is_plain(s) || hint->database != s->database))
        return 0;
    if (likely_false(!p->is_current))
        pass_check_node(w);
    if (likely_false(p->checks_clients || !session_is_unrestricted(s)))
        return pass_check_client(s);
    p->rules = NULL;
    return p->traits;
}

/* ACL SETUSER does not wait for the bursts, so a client's pass ends when this value changes. */
static inline uint32_t pass_users_version(void)
{
    return atomic_load_explicit(&users_version, memory_order_relaxed);
}

/* Returns true if the node serves the command's slot, and the user may run it on that key. */
static inline bool pass_covers_key(const struct pass *p, const struct command_hint *hint)
{
    if (((uintptr_t)p->view | (uintptr_t)p->rules) == 0)
        return true;
    return (!p->view || cluster_view_entry(p->view, hint->first.key.slot) == p->owner) &&
           (likely_true(!p->rules) || pass_permits(p->rules, hint));
}

/* The checks whose result one write can change for the next. A pause also takes effect within a
 * burst. */
static inline bool pass_covers_write(struct worker *w)
{
    uint64_t max = (uint64_t)w->config->maxmemory_bytes;
    return likely_true((w->write_limits | w->ks->crowded | w->backlog.full) == 0) &&
           !admit_applies(w, ADMIT_CHECK_PAUSE) && (max == 0 || ks_has_room(w->ks, max)) &&
           (!repl_is_on(w) || !repl_feed_holds(w));
}

/* Returns those traits of a command that the pipeline may use, or 0 if the command needs admit().
 * `issued` is the result of pass_issue() for its client. */
static inline unsigned pass_admit(struct worker *w, const struct command_hint *hint,
                                  unsigned issued)
{
    unsigned traits = hint->traits & issued;
    bool is_covered = traits & TRAITS_SIMPLE && pass_covers_key(&w->exec->burst.pass, hint) &&
                      (!(traits & TRAIT_WRITES_KEY) || pass_covers_write(w));
    return likely_true(is_covered) ? traits : 0;
}
