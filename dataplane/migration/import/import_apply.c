/* Decides what happens to each command on an import link, and checks its result. */
#include <ctype.h>
#include <stdlib.h>
#include "aof.h"
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "hash_slots.h"
#include "import_private.h"
#include "numbers.h"
#include "park.h"
#include "repl_feed.h"
#include "shield.h"
#include "site_record_log.h"

#define ACK_US 1000000
#define MESSAGES_MAX 64

/* ---- results ---- */

void import_command_failed(struct import *job, const struct command *command, bool no_memory)
{
    if (no_memory)
        import_break(job, "The target ran out of memory in the command '%s'", command->full_name);
    else
        import_break(job, "The command '%s' failed on the target", command->full_name);
}

/* Returns false, after import_break(), if the last command has failed. */
static bool result_check(struct import *job)
{
    struct session *s = job->session;
    if (session_is_suspended(s))
        return true;
    const struct command *command = job->running;
    job->running = NULL;
    if (likely_true(!s->reply.failed))
        return true;
    if (!command)
        import_break(job, "The source sent an unknown or malformed command");
    else
        import_command_failed(job, command, reply_oom_count != job->oom_count);
    return false;
}

void import_executed(struct call *c)
{
    bool admitted = c->ks->applying;
    c->ks->applying = false;
    struct import *job = import_find(c->worker, c->session->id);
    if (!job || job->phase != PHASE_RECEIVING)
        return;
    /* A parked command runs between other work, so its growth cannot be measured. */
    if (admitted && session_is_suspended(c->session))
        job->stored_bytes += (int64_t)job->running_bytes;
    else if (admitted)
        job->stored_bytes += ks_own_used_bytes(c->ks) - job->used_before;
    (void)result_check(job);
}

/* The conditions that are cheap enough to check for each command. */
static bool node_can_import(struct import *job)
{
    struct worker *w = job->worker;
    if (load_state_get(&w->node->load) != LOAD_NONE)
        import_break(job, "The target is loading another dataset");
    else if (import_node_follows(w))
        import_break(job, "The target has become a replica");
    else if (w->write_limits & (WRITES_REFUSED | WRITES_UNWRITTEN))
        import_break(job, "The target cannot write to its disk");
    return !job->broken;
}

bool import_is_sound(struct import *job)
{
    if (!result_check(job) || !node_can_import(job))
        return false;
    if (!slot_moves_intact(import_moves(job->worker), slice_str(job->name)))
        import_break(job, "Data was flushed on the target");
    return !job->broken;
}

/* ---- CLUSTER SYNCSLOTS ---- */

/* Returns true once job->log_offset is at or after the end of the link's commands, and the AOF has
 * been written up to there. */
static bool log_has_commands(struct import *job)
{
    struct worker *w = job->worker;
    struct repl_log *log = w->node->repl_log;
    const struct aof *aof = w->node->persistence->aof;
    if (!job->awaits_log) {
        repl_share_suspend(w);
        job->log_seq = repl_log_taken(log);
        job->log_offset = 0;
        job->awaits_log = true;
    }
    if (!repl_log_on(log))
        return true;
    (void)repl_log_merge(log);
    if (repl_log_merged(log) < job->log_seq)
        return false;
    if (job->log_offset == 0)
        job->log_offset = repl_log_end(log);
    if (aof_durable(w->node) < job->log_offset)
        return false;
    if (!aof_is_on(aof) || !aof_is_whole(w->node))
        return true;
    return atomic_load_explicit(&aof->written, memory_order_relaxed) >= job->log_offset;
}

static void message_report(struct import *job, struct slice word, uint64_t log_offset)
{
    struct import_event *event = import_event_new(job, IMPORT_MESSAGE);
    for (size_t i = 0; i < word.len && i < IMPORT_ID_SIZE; i++)
        event->text[i] = isgraph(word.data[i]) ? (char)toupper(word.data[i]) : '?';
    event->log_offset = log_offset;
    import_event_post(job, event);
}

static void ack_take(struct import *job, struct slice word)
{
    uint64_t now_us = job->worker->now_us;
    if (job->ack_reported_us != 0 && now_us - job->ack_reported_us < ACK_US)
        return;
    job->ack_reported_us = now_us;
    if (job->ack_sent_us == 0)
        job->ack_sent_us = now_us;
    message_report(job, word, 0);
}

static void message_take(struct import *job, const struct call *c)
{
    struct slice word = c->argv[2];
    if (slice_equal_word(word, "capa") || !import_is_sound(job))
        return;
    if (slice_equal_word(word, "ack")) {
        ack_take(job, word);
        return;
    }
    if (import_batches_await(job, c->session))
        return;
    if (!log_has_commands(job)) {
        session_hold(c->session);
        return;
    }
    job->awaits_log = false;
    if (++job->messages > MESSAGES_MAX) {
        import_break(job, "The source sent too many protocol messages");
        return;
    }
    /* Valkey 9.1.0 buffers its changes as if database 0 were selected, and sends them after a
     * snapshot that ends in any database. */
    if (slice_equal_word(word, "snapshot-eof")) {
        c->session->database = 0;
        job->missing_database = 0;
    }
    message_report(job, word, job->log_offset);
}

/* ---- other commands without keys ---- */

/* The source also selects databases that have no keys in the slots, so a database that this node
 * lacks is an error only if it is written to. */
static void database_select(struct import *job, const struct call *c)
{
    int64_t database;
    if (!parse_i64(c->argv[1], &database) || database < 0) {
        import_break(job, "The source selected an invalid database");
        return;
    }
    job->missing_database = database < ks_databases(c->ks->shared) ? 0 : database;
    if (job->missing_database == 0)
        c->session->database = (uint16_t)database;
}

/* Within a standby site, a PING after the data may have the position of some slots. */
static void position_take(struct import *job, const struct call *c)
{
    struct site_position position;
    struct hash_slot_set slots;
    if (!site_record_parse(c->argv[1], &position, slots.words) ||
        import_batches_await(job, c->session))
        return;
    for (unsigned i = 0; i < SLOTS / 64; i++)
        slots.words[i] &= job->slots.words[i];
    if (!site_record_try(job->worker, &position, &slots))
        session_hold(c->session);
}

/* Clients do not see the keys yet, so transactions need no isolation, and no client subscribes to
 * the slots' channels here. */
static bool is_ignored(const struct command *command)
{
    return command->role == ROLE_PING || command->flags & CMD_EXEC ||
           strcmp(command->full_name, "multi") == 0 || strcmp(command->full_name, "spublish") == 0;
}

static void other_take(struct import *job, const struct call *c)
{
    if (c->command->role == ROLE_SELECT)
        database_select(job, c);
    else if (strcmp(c->command->full_name, "cluster|syncslots") == 0)
        message_take(job, c);
    else if (c->command->role == ROLE_PING && c->argc == 2)
        position_take(job, c);
    else if (!is_ignored(c->command))
        import_break(job, "The source sent '%s', which is not allowed in a slot migration",
                     c->command->full_name);
}

/* ---- writes ---- */

static bool slot_is_imported(struct import *job, const struct call *c, unsigned slot)
{
    if (likely_true(hash_slot_set_has(&job->slots, slot)))
        return true;
    import_break(job, "The source sent '%s' for slot %u, which is not part of the migration",
                 c->command->full_name, slot);
    return false;
}

static bool keys_are_imported(struct import *job, const struct call *c)
{
    if (likely_true(c->first_key && c->command->flags & CMD_ONE_KEY))
        return slot_is_imported(job, c, key_hash_slot(c->first_key));
    uint32_t few[COMMAND_KEYS_INLINE], *at = few;
    int count = command_keys(c->command, c->argv, c->argc, at, COMMAND_KEYS_INLINE);
    if (count > COMMAND_KEYS_INLINE && (at = malloc((size_t)count * sizeof(*at))))
        count = command_keys(c->command, c->argv, c->argc, at, (uint32_t)count);
    if (count <= 0 || !at) {
        import_break(job, "The target cannot find the keys of '%s'", c->command->full_name);
        count = 0;
    }
    for (int i = 0; i < count && slot_is_imported(job, c, key_slot(c->argv[at[i]])); i++) {
    }
    if (at != few)
        free(at);
    return !job->broken;
}

static size_t argument_bytes(const struct call *c)
{
    size_t bytes = 0;
    for (uint32_t i = 1; i < c->argc; i++)
        bytes += c->argv[i].len;
    return bytes;
}

bool import_admit(struct call *c)
{
    const struct command *command = c->command;
    struct import *job = import_find(c->worker, c->session->id);
    if (c->session->flags & SESSION_MULTI)
        return true; /* the EXEC of a feed (receiver.h); an import link ignores MULTI */
    if (!job || job->phase != PHASE_RECEIVING || !result_check(job) || !node_can_import(job))
        return false;
    if ((command->flags & (CMD_WRITE | CMD_BLOCKING | CMD_PARKS)) != CMD_WRITE ||
        command->keys[0].begin == 0) {
        other_take(job, c);
        return false;
    }
    if (likely_false(job->missing_database != 0)) {
        import_break(job,
                     "The slots have keys in database %lld, which the target does not have: "
                     "increase its 'cluster-databases'",
                     (long long)job->missing_database);
        return false;
    }
    job->running_bytes = argument_bytes(c);
    if (!keys_are_imported(job, c) || import_batch_take(job, c) || !import_memory_admit(job, c))
        return false;
    if (repl_is_on(c->worker) && repl_feed_holds(c->worker)) {
        session_hold(c->session);
        return false;
    }
    job->running = command;
    job->oom_count = reply_oom_count;
    job->used_before = ks_own_used_bytes(c->ks);
    c->ks->applying = true;
    return true;
}

/* ---- timers ---- */

void import_link_cron(struct import *job)
{
    struct session *s = job->session;
    const struct worker *w = job->worker;
    if (!s || !import_is_sound(job))
        return;
    /* While a command waits, the silence is not the source's. */
    uint64_t active_us = s->flags & SESSION_PARKED ? w->now_us : session_active_us(s);
    if (active_us > job->heard_us)
        job->heard_us = active_us;
    if (w->now_us - job->heard_us > (uint64_t)w->config->repl_timeout_s * 1000000) {
        import_break(job, "The source sent nothing for %lld s (repl-timeout)",
                     (long long)w->config->repl_timeout_s);
    } else if (job->ack_sent_us != 0 && w->now_us - job->ack_sent_us >= ACK_US) {
        /* Before its first ACK, a Valkey source takes all input for the reply to ESTABLISH. */
        job->ack_sent_us = w->now_us;
        import_send(job, "ACK");
    }
}
