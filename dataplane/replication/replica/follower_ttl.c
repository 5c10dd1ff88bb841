/* Primaries before Redis 7.0 propagate relative TTLs. This node forwards those commands unchanged
 * to its own replicas, as Redis does. An AOF, however, may be loaded much later, so after such a
 * command the AOF also records the key's absolute expiry time (aof_note()). */
#include <stdlib.h>
#include "aof.h"
#include "follower_private.h"
#include "in_place.h"
#include "numbers.h"
#include "persistence_worker.h"
#include "rdb_read.h"
#include "request.h"

#define WORDS_MAX 64 /* arguments per inspected command; none with a relative TTL has more */

static bool has_option(const struct slice *argv, uint32_t argc, uint32_t from)
{
    for (uint32_t i = from; i < argc; i++)
        if (slice_equal_word(argv[i], "ex") || slice_equal_word(argv[i], "px"))
            return true;
    return false;
}

/* The key is always the first argument. */
bool follower_ttl_is_relative(const struct slice *argv, uint32_t argc)
{
    struct slice name = argv[0];
    if (argc < 3 || name.len < 3 || name.len > strlen("restore-asking"))
        return false;
    switch (name.data[0] | 0x20) {
    case 's':
        return slice_equal_word(name, "set") ? argc > 4 && has_option(argv, argc, 3)
                                             : slice_equal_word(name, "setex");
    case 'e':
        return slice_equal_word(name, "expire");
    case 'p':
        return slice_equal_word(name, "pexpire") || slice_equal_word(name, "psetex");
    case 'g':
        return slice_equal_word(name, "getex") && has_option(argv, argc, 2);
    case 'r':
        return slice_equal_word(name, "restore") || slice_equal_word(name, "restore-asking");
    default:
        return false;
    }
}

/* Returns the number of keys of a script call, any of which may have received a relative TTL, or 0
 * for other commands. The keys start at argv[3]. */
static uint32_t script_keys(const struct command_hint *c)
{
    int64_t count;
    if (c->argc < 4 ||
        !(slice_equal_word(c->argv[0], "eval") || slice_equal_word(c->argv[0], "evalsha")))
        return 0;
    return parse_i64(c->argv[2], &count) && count > 0 && count <= c->argc - 3 ? (uint32_t)count : 0;
}

void follower_ttl_look(struct follower *f, const struct command_hint *c)
{
    if (likely_false(aof_is_on(f->worker->node->persistence->aof)))
        f->has_times |= follower_ttl_is_relative(c->argv, c->argc) || script_keys(c) > 0;
}

/* ---- the note ---- */

/* Adds a PEXPIREAT note for the key, if it has a TTL. `after` is the database that the stream has
 * selected after the command. */
static void note_add(struct follower *f, struct slice name, uint16_t database, uint16_t after,
                     size_t end)
{
    struct worker *w = f->worker;
    struct key key = key_in(w->ks->databases[database], name);
    w->ks->applying = true;
    const struct entry *e =
        ks_get(w->ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS | KS_READ_NO_SEAL);
    w->ks->applying = false;
    int64_t expiry_ms = e ? entry_expiry_ms(e) : EXPIRY_NONE;
    char number[NUMBER_TEXT_SIZE], *text = malloc(name.len + 256);
    if (text && expiry_ms != EXPIRY_NONE) {
        size_t digits = format_i64(number, expiry_ms);
        size_t len = database != after ? request_print_select(text, database) : 0;
        len += request_print(
            text + len, (struct slice[]){slice_str("PEXPIREAT"), name, slice_from(number, digits)},
            3);
        len += database != after ? request_print_select(text + len, after) : 0;
        aof_note(w->node->persistence->aof, w->node->repl_log, f->offset + end,
                 slice_from(text, len));
    }
    free(text);
}

/* Adds the notes for one command, or for a whole transaction, which may contain SELECT. */
void follower_ttl_note(struct follower *f, size_t end, uint16_t after)
{
    static const struct resp_limits limits = {.bulk_max_bytes = RDB_STRING_MAX,
                                              .inline_max_bytes = RESP_INLINE_MAX,
                                              .authenticated = true};
    uint16_t database = f->applied_database;
    struct resp_parser parser;
    struct slice words[WORDS_MAX];
    struct resp_command cmd;
    int64_t selected;
    f->has_times = false;
    resp_parser_init(&parser);
    for (size_t at = f->applied; at < end; at += cmd.consumed) {
        struct slice rest = slice_from(f->bytes + at, end - at);
        enum resp_result result = resp_parse(&parser, rest, &limits, words, WORDS_MAX, &cmd);
        if (result != RESP_COMMAND && result != RESP_NOTHING)
            break;
        struct command_hint c = {.argv = cmd.argv, .argc = cmd.argc};
        if (result == RESP_NOTHING)
            continue;
        if (c.argc == 2 && slice_equal_word(c.argv[0], "select") && parse_i64(c.argv[1], &selected))
            database = (uint16_t)selected;
        else if (follower_ttl_is_relative(cmd.argv, cmd.argc) &&
                 database < ks_databases(f->worker->ks->shared))
            note_add(f, c.argv[1], database, after, end);
        for (uint32_t i = 0, keys = script_keys(&c);
             i < keys && database < ks_databases(f->worker->ks->shared); i++)
            note_add(f, c.argv[3 + i], database, after, end);
        resp_parser_trim(&parser);
    }
    resp_parser_free(&parser);
}
