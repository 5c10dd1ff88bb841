#include "command_prefetch.h"
#include "apply_readers.h"
#include "cluster_view.h"
#include "cut.h"
#include "exec_worker.h"
#include "handler.h"
#include "hot.h"
#include "hot_read.h"
#include "member_prefetch.h"
#include "name_key.h"
#include "session.h"

static void lookup_prepare(struct command_hint *hint, struct ks_lookup *lookup, uint32_t at,
                           enum ks_lookup_use use)
{
    lookup->key.name = hint->argv[at];
    lookup->in = hint->session->worker->ks->databases[hint->database];
    lookup->use = (uint8_t)use;
}

static inline enum ks_lookup_use lookup_use_locked(const struct command *cmd)
{
    return command_reads_aggregate(cmd) ? LOOKUP_SHARED : LOOKUP_WRITE;
}

/* The lookups of a burst's multi-key commands. */
struct key_pool {
    struct ks_lookup *lookups; /* [COMMAND_PREFETCH_KEYS] */
    uint32_t count;
};

/* Prepares the lookups of a command without CMD_ONE_KEY. A command that will be time-sliced gets
 * none, because it runs after the burst. */
static hot_noinline void lookups_prepare(struct command_hint *hint, struct key_pool *pool)
{
    const struct command *cmd = hint->command;
    uint32_t at[WORK_ARGS_MAX];
    if (cmd->keys[0].begin == 0 || hint->argc > WORK_ARGS_MAX ||
        !command_arity_fits(cmd, hint->argc))
        return;
    int count = command_keys(cmd, hint->argv, hint->argc, at, WORK_ARGS_MAX);
    enum ks_lookup_use use = cmd->flags & CMD_LOCK_NONE ? LOOKUP_READ_MANY : lookup_use_locked(cmd);
    if (count == 1)
        lookup_prepare(hint, &hint->first, at[0], use);
    if (count <= 1 || count > WORK_ARGS_MAX || pool->count + count > COMMAND_PREFETCH_KEYS)
        return;
    struct ks_lookup *lookups = &pool->lookups[pool->count];
    struct ks_database in = hint->session->worker->ks->databases[hint->database];
    const struct slice *argv = hint->argv;
    for (int i = 0; i < count; i++) {
        lookups[i].key.name = argv[at[i]];
        lookups[i].in = in;
        lookups[i].use = (uint8_t)use;
    }
    hint->several = lookups;
    hint->several_count = (uint32_t)count;
    pool->count += (uint32_t)count;
}

static hot_noinline const struct command *lookup_renamed(struct command_hint *hint)
{
    hint->request_bytes = 0; /* the log gets the original name */
    /* The argument array belongs to the session and is writable. */
    struct slice *name = (struct slice *)(uintptr_t)hint->argv;
    return command_lookup_renamed(name, (hint->session->flags & SESSION_PRIMARY) != 0);
}

/* Caches the last command name. A burst usually repeats one command, or mixes one read with one
 * write that has more arguments, and clients spell a name consistently. */
struct name_cache {
    uint64_t word; /* 0: empty */
    size_t len;
    const struct command *command;
};

static inline const struct command *command_of(struct command_hint *hint, struct name_cache *before)
{
    struct slice name = hint->argv[0];
    before += hint->argc == 2;
    uint64_t word = likely_true(name.len < 8) ? name_key_load_short(name.data, name.len) : 0;
    if (likely_true(word != 0 && word == before->word && name.len == before->len))
        return before->command;
    const struct command *found = command_lookup(name);
    if (likely_false(!found))
        return lookup_renamed(hint);
    *before = (struct name_cache){word, name.len, found};
    return found;
}

/* Returns those traits of a known command that hold for this request. A command with many arguments
 * is time-sliced. */
static inline uint8_t request_traits(const struct command_hint *hint)
{
    const struct command *cmd = hint->command;
    uint32_t argc = hint->argc;
    if (likely_false(!command_hint_has_key(hint)))
        return cmd->keys[0].begin == 0 ? cmd->traits : 0;
    if (likely_false(!command_arity_fits(cmd, argc) || argc > WORK_CHANGES_MAX))
        return 0;
    bool may_be_in_row = (argc == 3) | (argc == 5); /* SET without options, or with a TTL */
    return cmd->traits & (may_be_in_row ? TRAITS_ALL : TRAITS_ALL & ~TRAIT_SET);
}

static inline void hint_fill(struct command_hint *hint, struct name_cache *before,
                             struct key_pool *pool)
{
    const struct command *cmd = command_of(hint, before);
    hint->database = hint->session->database;
    hint->first.use = LOOKUP_NONE;
    hint->several_count = 0;
    hint->repeats_key = false;
    hint->traits = 0;
    hint->command = cmd;
    if (likely_false(!cmd))
        return;
    if (likely_false(!(cmd->flags & CMD_ONE_KEY))) {
        lookups_prepare(hint, pool);
    } else if (likely_true((uint32_t)cmd->keys[0].begin < hint->argc)) {
        lookup_prepare(hint, &hint->first, (uint32_t)cmd->keys[0].begin,
                       cmd->flags & CMD_LOCK_NONE ? LOOKUP_READ : lookup_use_locked(cmd));
    }
    hint->traits = request_traits(hint);
}

/* Fills in the hint of a repeated GET, possibly from another client, without a name lookup. */
static inline void hint_repeat_get(struct command_hint *hint, const struct command_hint *before,
                                   const _Atomic(struct ks_database) *databases)
{
    hint->database = hint->session->database;
    hint->traits = TRAIT_READS_KEY | TRAIT_SHORT | TRAIT_GET;
    hint->command = before->command;
    hint->first.key.name = hint->argv[1];
    hint->first.in = databases[hint->database];
    hint->first.use = LOOKUP_READ;
}

/* The same for any command whose only key is its first argument. */
static inline void hint_repeat(struct command_hint *hint, const struct command_hint *before,
                               const _Atomic(struct ks_database) *databases)
{
    hint_repeat_get(hint, before, databases);
    hint->traits = before->traits;
    hint->first.use = before->first.use;
    hint->several_count = 0;
    hint->repeats_key = false;
}

/* Returns true if the command, with this many arguments, always has argv[1] as its only key. */
static inline bool has_first_key_only(const struct command *cmd, uint32_t argc)
{
    const struct key_spec *spec = &cmd->keys[0];
    if (likely_true(cmd->flags & CMD_ONE_KEY))
        return spec->begin == 1;
    bool is_range = !cmd->find_keys && !spec->keyword && spec->keynum_step == 0;
    return argc == 2 && is_range && spec->begin == 1; /* such as EXISTS and DEL */
}

/* Returns true if hint_repeat() can follow this command. A renamed one is never in the cache. */
static inline bool is_repeatable(const struct command_hint *hint, const struct name_cache *before)
{
    const struct command *cmd = hint->command;
    return command_hint_has_key(hint) && has_first_key_only(cmd, hint->argc) &&
           cmd == before[hint->argc == 2].command;
}

static bool may_have_objects(const struct command_hint *hint)
{
    return hint->command && hint->command->acl & ACL_AGGREGATES;
}

/* Returns true if prefetch() has returned true for any entry. */
static hot_noinline bool objects_prefetch(struct command_hint *first, uint32_t count,
                                          bool (*prefetch)(const struct entry *e))
{
    bool any = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct command_hint *hint = &first[i];
        if (!may_have_objects(hint) || hint->repeats_key)
            continue;
        if (hint->first.seen)
            any |= prefetch(hint->first.seen);
        for (uint32_t key = 0; key < hint->several_count; key++) {
            if (hint->several[key].seen)
                any |= prefetch(hint->several[key].seen);
        }
    }
    return any;
}

static bool elements_prefetch(const struct entry *e)
{
    ks_prefetch_elements(e);
    return true;
}

/* The cluster view's table of slot owners does not stay in the cache either. */
static hot_noinline void owners_prefetch(struct cluster_shared *cluster, struct command_hint *first,
                                         uint32_t count)
{
    const struct cluster_view *view = cluster_view_get(cluster);
    for (uint32_t i = 0; view && i < count; i++) {
        const struct command_hint *hint = &first[i];
        if (likely_true(command_hint_has_key(hint)))
            __builtin_prefetch(&view->slots[hint->first.key.slot % SLOTS]);
        else if (hint->several_count > 0)
            __builtin_prefetch(&view->slots[hint->several[0].key.slot % SLOTS]);
    }
}

/* Consecutive commands often have the same key, which is then looked up only once. A set of repeats
 * has bit i if command i has the key of command i - 1. */
#define REPEATS_MAX 64u
#define REPEAT_MISSES_MAX 3 /* different keys in a row, after which the search ends */

static inline bool lookup_is_same(const struct command_hint *a, const struct command_hint *b)
{
    struct slice name = a->first.key.name, other = b->first.key.name;
    return command_hint_has_key(b) && !(b->traits & TRAIT_GET) && a->first.use == b->first.use &&
           a->database == b->database && name.len == other.len &&
           bytes_equal(name.data, other.data, name.len);
}

/* Returns the set of repeats, and hides their keys from the prefetch until repeats_restore(). */
static hot_noinline uint64_t repeats_hide(struct command_hint *first, uint32_t count)
{
    const struct command_hint *original = first;
    uint64_t repeats = 0;
    unsigned misses = 0;
    for (uint32_t i = 1; i < count && i < REPEATS_MAX && misses < REPEAT_MISSES_MAX; i++) {
        struct command_hint *hint = &first[i];
        if (lookup_is_same(original, hint)) {
            hint->first.use = LOOKUP_NONE;
            hint->repeats_key = true;
            repeats |= UINT64_C(1) << i;
            misses = 0;
        } else {
            original = hint;
            misses++;
        }
    }
    return repeats;
}

static void repeats_restore(struct command_hint *first, uint64_t repeats)
{
    for (; repeats != 0; repeats &= repeats - 1) {
        uint32_t i = (uint32_t)__builtin_ctzll(repeats);
        struct ks_lookup *lookup = &first[i].first;
        struct slice name = lookup->key.name; /* stays in its own command's input */
        *lookup = first[i - 1].first;
        lookup->key.name = name;
    }
}

void command_prefetch(struct command_hint *first, uint32_t count)
{
    struct worker *w = first->session->worker;
    struct name_cache before[2] = {0}; /* [1]: commands with one argument; [0]: all others */
    /* The previous command, if it is repeatable. GET has its own branch, with constants. */
    const struct command_hint *get = NULL, *other = NULL;
    struct key_pool pool = {.lookups = w->exec->lookups};
    bool objects = false, only_gets = true, only_rows = true;
    w->tsc = 0; /* a new burst: the first command starts its own clock */
    w->exec->burst.amid_batch = apply_pending(w) != 0;
    for (uint32_t i = 0; i < count; i++) {
        struct command_hint *hint = &first[i];
        if (get && hint->again) {
            hint_repeat_get(hint, get, w->ks->databases);
            continue;
        }
        if (other && hint->again) {
            hint_repeat(hint, other, w->ks->databases);
            continue;
        }
        hint_fill(hint, before, &pool);
        bool is_get = hint->traits & TRAIT_GET;
        get = is_get && hint->command == before[1].command ? hint : NULL; /* not renamed */
        other = !is_get && is_repeatable(hint, before) ? hint : NULL;
        if (likely_true(is_get))
            continue;
        only_gets = false;
        only_rows &= (hint->traits & TRAIT_SET) != 0;
        objects |= may_have_objects(hint);
    }
    uint64_t repeats = only_rows ? 0 : repeats_hide(first, count);
    ks_prefetch(w->ks, &first->first, count, sizeof(*first));
    if (only_gets)
        return;
    if (likely_false(pool.count > 0)) {
        ks_prefetch(w->ks, pool.lookups, pool.count, sizeof(pool.lookups[0]));
        w->exec->lookups_changes = ks_own_changes(w->ks);
    }
    if (ks_cut_lives(w->ks))
        ks_cut_prefetch(w->ks, &first->first, count, sizeof(*first));
    if (w->node->cluster)
        owners_prefetch(w->node->cluster, first, count);
    /* Small aggregates are inside their entries, and need no further pass. */
    bool has_outside_objects = objects && objects_prefetch(first, count, ks_prefetch_object);
    if (has_outside_objects)
        (void)objects_prefetch(first, count, elements_prefetch);
    repeats_restore(first, repeats);
    if (has_outside_objects)
        member_prefetch(first, count);
}
