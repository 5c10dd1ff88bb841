/* COMMAND: what the table says of itself. COMMAND DOCS stands in command_docs.c, GETKEYS in
 * command_getkeys.c. */
#include "introspect.h"
#include <limits.h>
#include <stdio.h>
#include "call_glob.h"
#include "check.h"
#include "families.h"
#include "kept_replies.h"
#include "modules.h"

struct flag_name {
    uint32_t flag;
    const char *name;
};

/* In the order in which Redis prints them. */
static const struct flag_name command_flag_names[] = {
    {CMD_WRITE, "write"},
    {CMD_READONLY, "readonly"},
    {CMD_DENYOOM, "denyoom"},
    {CMD_ADMIN, "admin"},
    {CMD_PUBSUB, "pubsub"},
    {CMD_NOSCRIPT, "noscript"},
    {CMD_BLOCKING, "blocking"},
    {CMD_LOADING, "loading"},
    {CMD_STALE, "stale"},
    {CMD_SKIP_MONITOR, "skip_monitor"},
    {CMD_SKIP_SLOWLOG, "skip_slowlog"},
    {CMD_ASKING, "asking"},
    {CMD_FAST, "fast"},
    {CMD_NO_AUTH, "no_auth"},
    {CMD_NO_MANDATORY_KEYS, "no_mandatory_keys"},
    {CMD_NO_ASYNC_LOADING, "no_async_loading"},
    {CMD_NO_MULTI, "no_multi"},
    {CMD_MOVABLE_KEYS, "movablekeys"},
    {CMD_ALLOW_BUSY, "allow_busy"},
    {0, NULL},
};

static const struct flag_name key_flag_names[] = {
    {KEY_RO, "RO"},
    {KEY_RW, "RW"},
    {KEY_OW, "OW"},
    {KEY_RM, "RM"},
    {KEY_ACCESS, "access"},
    {KEY_UPDATE, "update"},
    {KEY_INSERT, "insert"},
    {KEY_DELETE, "delete"},
    {KEY_NOT_KEY, "not_key"},
    {KEY_INCOMPLETE, "incomplete"},
    {KEY_VARIABLE, "variable_flags"},
    {0, NULL},
};

static void reply_flags(struct reply *r, const struct flag_name *names, uint32_t flags)
{
    uint64_t count = 0;
    for (const struct flag_name *n = names; n->name; n++)
        count += (flags & n->flag) != 0;
    reply_set(r, count);
    for (const struct flag_name *n = names; n->name; n++) {
        if (flags & n->flag)
            reply_status(r, n->name);
    }
}

static void reply_categories(struct reply *r, uint32_t categories)
{
    char name[32] = "@";
    reply_set(r, (uint64_t)__builtin_popcount(categories));
    for (unsigned i = 0; i < ACL_CATEGORIES; i++) {
        if (!(categories >> i & 1))
            continue;
        snprintf(name + 1, sizeof(name) - 1, "%s", acl_category_names[i]);
        reply_status(r, name);
    }
}

void reply_key_flags(struct reply *r, uint32_t flags)
{
    reply_flags(r, key_flag_names, flags);
}

/* ---- key specifications ---- */

unsigned key_spec_count(const struct command *cmd)
{
    unsigned n = 0;
    while (n < KEY_SPECS_MAX && cmd->keys[n].begin != 0)
        n++;
    return n;
}

static int spec_step(const struct key_spec *spec)
{
    return spec->step ? spec->step : 1;
}

/* The first, last and step of Redis before 7: of the specs that are plain ranges, as long as they
 * follow each other without a gap. */
static void legacy_range(const struct command *cmd, int *first, int *last, int *step)
{
    int first_found = INT_MAX, last_found = 0, previous_last = 0;
    *first = *last = *step = 0;
    for (unsigned i = 0; i < key_spec_count(cmd); i++) {
        const struct key_spec *spec = &cmd->keys[i];
        if (spec->keyword || spec->keynum_step > 0 || spec->begin == KEY_BEGIN_UNKNOWN)
            continue;
        if (spec_step(spec) > 1 && previous_last != 0)
            return;
        if (previous_last != 0 && previous_last != spec->begin - 1)
            return;
        if (spec->begin < first_found)
            first_found = spec->begin;
        int end = spec->last >= 0 ? spec->begin + spec->last : INT_MAX + spec->last;
        if (end > last_found)
            last_found = end;
        previous_last = end;
        *step = spec_step(spec);
    }
    if (first_found == INT_MAX)
        return;
    *first = first_found;
    *last = last_found > INT_MAX / 2 ? last_found - INT_MAX : last_found;
}

static void reply_unknown(struct reply *r)
{
    reply_map(r, 2);
    reply_bulk_str(r, "type");
    reply_bulk_str(r, "unknown");
    reply_bulk_str(r, "spec");
    reply_map(r, 0);
}

static void reply_begin_search(struct reply *r, const struct key_spec *spec)
{
    reply_map(r, 2);
    reply_bulk_str(r, "type");
    reply_bulk_str(r, spec->keyword ? "keyword" : "index");
    reply_bulk_str(r, "spec");
    if (spec->keyword) {
        reply_map(r, 2);
        reply_bulk_str(r, "keyword");
        reply_bulk_str(r, spec->keyword);
        reply_bulk_str(r, "startfrom");
    } else {
        reply_map(r, 1);
        reply_bulk_str(r, "index");
    }
    reply_i64(r, spec->begin);
}

static void reply_find_keys(struct reply *r, const struct key_spec *spec)
{
    bool by_count = spec->keynum_step > 0;
    reply_map(r, 2);
    reply_bulk_str(r, "type");
    reply_bulk_str(r, by_count ? "keynum" : "range");
    reply_bulk_str(r, "spec");
    reply_map(r, 3);
    reply_bulk_str(r, by_count ? "keynumidx" : "lastkey");
    reply_i64(r, by_count ? spec->keynum_index : spec->last);
    reply_bulk_str(r, by_count ? "firstkey" : "keystep");
    reply_i64(r, by_count ? spec->keynum_first : spec_step(spec));
    reply_bulk_str(r, by_count ? "keystep" : "limit");
    reply_i64(r, by_count ? spec->keynum_step : spec->limit);
}

static void reply_key_specs(struct reply *r, const struct command *cmd)
{
    unsigned n = key_spec_count(cmd);
    reply_set(r, n);
    for (unsigned i = 0; i < n; i++) {
        const struct key_spec *spec = &cmd->keys[i];
        reply_map(r, spec->notes ? 4 : 3);
        if (spec->notes) {
            reply_bulk_str(r, "notes");
            reply_bulk_str(r, spec->notes);
        }
        reply_bulk_str(r, "flags");
        reply_key_flags(r, spec->flags);
        reply_bulk_str(r, "begin_search");
        bool known = spec->begin != KEY_BEGIN_UNKNOWN;
        if (known)
            reply_begin_search(r, spec);
        else
            reply_unknown(r);
        reply_bulk_str(r, "find_keys");
        if (known)
            reply_find_keys(r, spec);
        else
            reply_unknown(r);
    }
}

/* ---- COMMAND, COMMAND INFO ---- */

static uint64_t tip_count(const char *const *tips)
{
    uint64_t n = 0;
    while (tips && tips[n])
        n++;
    return n;
}

uint64_t subcommand_count(const struct command *cmd)
{
    uint64_t n = 0;
    while (cmd->subcommands && cmd->subcommands[n].name)
        n++;
    return n;
}

const struct command *command_walk_next(struct command_walk *walk)
{
    const struct command *cmd = NULL;
    while (!cmd && walk->id < command_id_count())
        cmd = command_by_id(walk->id++);
    return cmd;
}

static void reply_command_alone(struct reply *r, const struct command *cmd)
{
    int first, last, step;
    legacy_range(cmd, &first, &last, &step);
    reply_array(r, 10);
    reply_bulk_str(r, cmd->full_name);
    reply_i64(r, cmd->arity);
    uint32_t unsaid = cmd->flags & CMD_LOADING_UNSAID ? CMD_LOADING : 0;
    reply_flags(r, command_flag_names, cmd->flags & ~unsaid);
    reply_i64(r, first);
    reply_i64(r, last);
    reply_i64(r, step);
    reply_categories(r, cmd->acl);
    reply_set(r, tip_count(cmd->tips));
    for (uint64_t i = 0; i < tip_count(cmd->tips); i++)
        reply_bulk_str(r, cmd->tips[i]);
    reply_key_specs(r, cmd);
}

static void reply_command(struct reply *r, const struct command *cmd)
{
    reply_command_alone(r, cmd);
    uint64_t subs = subcommand_count(cmd);
    reply_array(r, subs);
    for (uint64_t i = 0; i < subs; i++) {
        reply_command_alone(r, &cmd->subcommands[i]);
        reply_array(r, 0);
    }
}

unsigned callable_count(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < command_count(); i++)
        count += !command_is_hidden(command_at(i));
    return count;
}

static void reply_all_commands(struct reply *r)
{
    reply_array(r, callable_count());
    for (unsigned i = 0; i < command_count(); i++) {
        if (!command_is_hidden(command_at(i)))
            reply_command(r, command_at(i));
    }
}

void cmd_command(struct call *c)
{
    kept_table_reply(c, KEPT_COMMAND_INFO, reply_all_commands);
}

void cmd_command_count(struct call *c)
{
    reply_i64(c->reply, callable_count());
}

const struct command *command_lookup_full(struct slice name)
{
    const uint8_t *bar = name.len ? memchr(name.data, '|', name.len) : NULL;
    if (!bar)
        return command_lookup_called(name);
    size_t len = (size_t)(bar - name.data);
    const struct command *parent = command_lookup_called(slice_from(name.data, len));
    return parent ? command_sub_lookup(parent, slice_from(bar + 1, name.len - len - 1)) : NULL;
}

void cmd_command_info(struct call *c)
{
    if (c->argc == 2) {
        cmd_command(c);
        return;
    }
    reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc; i++) {
        const struct command *cmd = command_lookup_full(c->argv[i]);
        if (cmd)
            reply_command(c->reply, cmd);
        else
            reply_null(c->reply);
    }
}

/* ---- COMMAND LIST ---- */

struct list_filter {
    enum { LIST_ALL, LIST_PATTERN, LIST_CATEGORY, LIST_NONE } kind;
    struct slice pattern;
    uint32_t category;
};

static bool list_wanted(struct call *c, const struct list_filter *f, const struct command *cmd)
{
    switch (f->kind) {
    case LIST_ALL:
        return true;
    case LIST_PATTERN:
        return call_glob(c, f->pattern, slice_str(cmd->full_name));
    case LIST_CATEGORY:
        return (cmd->acl & f->category) != 0;
    case LIST_NONE:
        return false;
    }
    return false;
}

static uint64_t list_walk(struct call *c, const struct list_filter *f, struct reply *r)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < command_count(); i++) {
        const struct command *cmd = command_at(i);
        for (uint64_t at = 0; !command_is_hidden(cmd) && at <= subcommand_count(cmd); at++) {
            const struct command *one = at == 0 ? cmd : &cmd->subcommands[at - 1];
            if (!list_wanted(c, f, one))
                continue;
            count++;
            if (r)
                reply_bulk_str(r, one->full_name);
        }
    }
    return count;
}

/* False: syntax error. */
static bool list_parse(const struct call *c, struct list_filter *f)
{
    f->kind = LIST_ALL;
    if (c->argc == 2)
        return true;
    if (c->argc != 5 || !slice_equal_word(c->argv[2], "filterby"))
        return false;
    if (slice_equal_word(c->argv[3], "pattern")) {
        f->kind = LIST_PATTERN;
        f->pattern = c->argv[4];
        return true;
    }
    if (slice_equal_word(c->argv[3], "aclcat")) {
        f->category = acl_category_find(c->argv[4]);
        f->kind = f->category ? LIST_CATEGORY : LIST_NONE;
        return true;
    }
    f->category = module_category(c->argv[4]);
    f->kind = f->category ? LIST_CATEGORY : LIST_NONE;
    return slice_equal_word(c->argv[3], "module");
}

void cmd_command_list(struct call *c)
{
    struct list_filter f = {.kind = LIST_ALL};
    if (!list_parse(c, &f)) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (f.pattern.len > CALL_GLOB_SHORT_BYTES && call_is_long(c, UINT64_MAX))
        return;
    uint64_t count = list_walk(c, &f, NULL);
    if (f.kind == LIST_ALL)
        reply_set(c->reply, count);
    else
        reply_array(c->reply, count);
    list_walk(c, &f, c->reply);
}

void cmd_command_help(struct call *c)
{
    static const char *const lines[] = {
        "(no subcommand)",
        "    Return details of all commands.",
        "COUNT",
        "    Return the number of commands.",
        "DOCS [<command-name> ...]",
        "    Return the documentation of the given commands (default: all).",
        "GETKEYS <full-command>",
        "    Return the key names in the given command line.",
        "GETKEYSANDFLAGS <full-command>",
        "    Return the key names in the given command line, with their access flags.",
        "INFO [<command-name> ...]",
        "    Return details of the given commands (default: all).",
        "LIST [FILTERBY (MODULE <name> | ACLCAT <category> | PATTERN <pattern>)]",
        "    Return the command names, optionally filtered.",
        NULL};
    command_reply_help(c, lines);
}
