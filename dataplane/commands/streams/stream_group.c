/* Consumer groups: XGROUP, XACK. */
#include "blocking.h"
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "stream_args.h"

struct group_args {
    bool make_stream;
    int64_t entries_read;
    uint32_t entries_read_at; /* index into argv */
};

/* The options behind argv[4]. False: an error was replied. */
static bool parse_options(struct call *c, bool may_make, struct group_args *g)
{
    *g = (struct group_args){.entries_read = XSTREAM_READ_UNKNOWN};
    for (uint32_t at = 5; at < c->argc; at++) {
        if (may_make && slice_equal_word(c->argv[at], "mkstream")) {
            g->make_stream = true;
        } else if (at + 1 < c->argc && slice_equal_word(c->argv[at], "entriesread")) {
            if (!arg_i64(c, c->argv[++at], &g->entries_read))
                return false;
            g->entries_read_at = at;
            if (g->entries_read < 0 && g->entries_read != XSTREAM_READ_UNKNOWN) {
                reply_error(c->reply, "ERR value for ENTRIESREAD must be positive or -1");
                return false;
            }
        } else {
            command_reply_unknown_sub(c);
            return false;
        }
    }
    return true;
}

/* The stream, which must exist unless it may be made. False: an error was replied. */
static bool stream_get(struct call *c, bool make, struct aggregate *a)
{
    if (!aggregate_find(c, &c->keys[0], OBJ_STREAM, a))
        return false;
    if (a->object || make)
        return true;
    reply_error(c->reply,
                "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE "
                "you may want to use the MKSTREAM option to create an empty stream "
                "automatically.");
    return false;
}

/* The group argv[3] of it, too; NULL: an error was replied. */
static struct xstream_group *group_get(struct call *c, struct aggregate *a)
{
    if (!stream_get(c, false, a))
        return NULL;
    struct xstream_group *g = xstream_group_find(a->object, c->argv[3]);
    if (!g)
        reply_no_group_for_key(c, c->keys[0].name, c->argv[3]);
    return g;
}

/* No group has read more than there ever was. */
static int64_t read_at_most(const struct xstream *s, int64_t read)
{
    return read > (int64_t)s->entries_added ? (int64_t)s->entries_added : read;
}

/* Valkey and Redis 7 do not limit ENTRIESREAD, so replicas get the count that the group has. */
static void entries_read_propagate(struct call *c, const struct group_args *args,
                                   const struct xstream_group *g)
{
    if (g->entries_read != args->entries_read && repl_is_on(c->worker))
        call_says_with(c, &(struct say_word){args->entries_read_at, SAY_I64(g->entries_read)}, 1);
}

void cmd_xgroup_create(struct call *c)
{
    struct aggregate a;
    struct group_args args;
    struct xstream_id id = XSTREAM_ID_ZERO;
    if (!parse_options(c, true, &args) || !stream_get(c, args.make_stream, &a))
        return;
    if (c->argc > 8) {
        command_reply_unknown_sub(c);
        return;
    }
    if (!slice_equal_word(c->argv[4], "$")) {
        if (!arg_stream_id(c, c->argv[4], &id))
            return;
    } else if (a.object) {
        id = stream_of(&a)->last_id;
    }
    if (a.object && xstream_group_find(a.object, c->argv[3])) {
        reply_error(c->reply, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    if (!a.object && !aggregate_open(c, &c->keys[0], OBJ_STREAM, &a))
        return;
    struct xstream_group *g =
        xstream_group_new(a.object, c->argv[3], id, read_at_most(a.object, args.entries_read));
    if (!g && a.fresh)
        object_free(OBJ_STREAM, a.object);
    else if (!aggregate_close(c, &a, g != NULL))
        return;
    if (!g) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    entries_read_propagate(c, &args, g);
    call_notify(c, NOTIFY_STREAM, "xgroup-create", &c->keys[0]);
    reply_ok(c->reply);
}

void cmd_xgroup_setid(struct call *c)
{
    struct aggregate a;
    struct group_args args;
    struct xstream_id id;
    if (!parse_options(c, false, &args))
        return;
    struct xstream_group *g = group_get(c, &a);
    if (!g)
        return;
    if (c->argc != 5 && c->argc != 7) {
        command_reply_unknown_sub(c);
        return;
    }
    if (slice_equal_word(c->argv[4], "$"))
        id = stream_of(&a)->last_id;
    else if (!arg_stream_edge(c, c->argv[4], 0, &id))
        return;
    g->last_id = id;
    g->entries_read = read_at_most(stream_of(&a), args.entries_read);
    aggregate_close(c, &a, true);
    entries_read_propagate(c, &args, g);
    call_notify(c, NOTIFY_STREAM, "xgroup-setid", &c->keys[0]);
    reply_ok(c->reply);
}

/* What is pending is freed one by one. */
#define PENDING_COST 4

void cmd_xgroup_destroy(struct call *c)
{
    struct aggregate a;
    if (!stream_get(c, false, &a))
        return;
    struct xstream_group *g = xstream_group_find(a.object, c->argv[3]);
    if (!g) {
        reply_i64(c->reply, 0);
        return;
    }
    if (call_is_long(c, PENDING_COST * ((uint64_t)g->pending.count + g->consumers.count)))
        return;
    struct pace pace = call_pacer(c);
    xstream_group_delete(a.object, g, &pace);
    aggregate_close(c, &a, true);
    call_notify(c, NOTIFY_STREAM, "xgroup-destroy", &c->keys[0]);
    call_key_ready(c, &c->keys[0], OBJ_STREAM);
    reply_i64(c->reply, 1);
}

void cmd_xgroup_createconsumer(struct call *c)
{
    struct aggregate a;
    struct xstream_group *g = group_get(c, &a);
    if (!g)
        return;
    if (xstream_consumer_find(g, c->argv[4])) {
        reply_i64(c->reply, 0);
        return;
    }
    if (stream_consumer_get(c, &a, g, c->argv[4])) {
        aggregate_close(c, &a, true);
        reply_i64(c->reply, 1);
    } else {
        reply_error(c->reply, REPLY_OOM);
    }
}

void cmd_xgroup_delconsumer(struct call *c)
{
    struct aggregate a;
    int64_t pending = 0;
    struct xstream_group *g = group_get(c, &a);
    if (!g)
        return;
    struct xstream_consumer *consumer = xstream_consumer_find(g, c->argv[4]);
    if (consumer) {
        pending = (int64_t)consumer->pending.count;
        if (call_is_long(c, PENDING_COST * (uint64_t)pending))
            return;
        struct pace pace = call_pacer(c);
        xstream_consumer_delete(a.object, g, consumer, &pace);
        aggregate_close(c, &a, true);
        call_notify(c, NOTIFY_STREAM, "xgroup-delconsumer", &c->keys[0]);
    }
    reply_i64(c->reply, pending);
}

void cmd_xgroup_help(struct call *c)
{
    static const char *const lines[] = {
        "CREATE <key> <group> (<id>|$) [MKSTREAM] [ENTRIESREAD <count>]",
        "    Create a consumer group whose last delivered ID is <id> ($: the stream's last ID).",
        "    MKSTREAM",
        "        Create an empty stream if <key> does not exist.",
        "    ENTRIESREAD <count>",
        "        Set the number of entries that the group has read since the stream was created.",
        "CREATECONSUMER <key> <group> <consumer>",
        "    Create a consumer in the group.",
        "DELCONSUMER <key> <group> <consumer>",
        "    Delete a consumer and its pending entries.",
        "DESTROY <key> <group>",
        "    Delete the consumer group.",
        "SETID <key> <group> (<id>|$) [ENTRIESREAD <count>]",
        "    Set the last delivered ID of the group.",
        NULL};
    command_reply_help(c, lines);
}

/* ---- XACK ---- */

void cmd_xack(struct call *c)
{
    struct aggregate a;
    struct xstream_id id = XSTREAM_ID_ZERO;
    int64_t count = 0;
    if (!aggregate_find_read(c, &c->keys[0], OBJ_STREAM, &a))
        return;
    struct xstream_group *g = a.object ? xstream_group_find(a.object, c->argv[2]) : NULL;
    if (!g) {
        reply_i64(c->reply, 0);
        return;
    }
    for (uint32_t i = 3; i < c->argc; i++) {
        if (!arg_stream_id(c, c->argv[i], &id))
            return;
        call_pace(c, 1);
    }
    if (call_is_long(c, PENDING_COST * (uint64_t)(c->argc - 3)))
        return;
    for (uint32_t i = 3; i < c->argc; i++) {
        stream_id_parse(c->argv[i], 0, &id);
        count += xstream_nack_delete(a.object, g, id);
        call_pace(c, PENDING_COST);
    }
    if (count > 0)
        aggregate_close(c, &a, true);
    reply_i64(c->reply, count);
}
