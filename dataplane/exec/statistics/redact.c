#include "redact.h"
#include <string.h>
#include "config.h"
#include "numbers.h"

/* Each redactor changes a command's arguments in place. */
typedef void redactor(struct slice *argv, uint32_t argc);

static void redact_range(struct slice *argv, uint32_t argc, uint32_t from, uint32_t count)
{
    for (uint32_t i = from; i < argc && i - from < count; i++)
        argv[i] = slice_str("(redacted)");
}

static void redact_rest(struct slice *argv, uint32_t argc, uint32_t from)
{
    redact_range(argv, argc, from, argc);
}

static void redact_auth(struct slice *argv, uint32_t argc)
{
    redact_rest(argv, argc, 1);
}

static void redact_user(struct slice *argv, uint32_t argc)
{
    redact_rest(argv, argc, 2);
}

/* HELLO [protocol [AUTH user password] [SETNAME name]] */
static void redact_hello(struct slice *argv, uint32_t argc)
{
    bool has_protocol = argc > 1 && argv[1].len == 1;
    uint32_t i = 1 + has_protocol;
    while (i < argc) {
        if (slice_equal_word(argv[i], "auth")) {
            redact_range(argv, argc, i + 1, 2);
            i += 3;
        } else if (slice_equal_word(argv[i], "setname")) {
            i += 2;
        } else {
            break;
        }
    }
    redact_rest(argv, argc, i);
}

/* MIGRATE host port key db timeout [COPY] [REPLACE] [AUTH password | AUTH2 user password]
 * [KEYS key ...]. A misplaced AUTH hides two arguments, because one may be a user's name. */
static void redact_migrate(struct slice *argv, uint32_t argc)
{
    constexpr uint32_t FIRST_OPTION = 6;
    bool in_keys = false;
    for (uint32_t i = 1; i < argc; i++) {
        bool is_option = i >= FIRST_OPTION && !in_keys, auth = slice_equal_word(argv[i], "auth");
        if (auth || slice_equal_word(argv[i], "auth2")) {
            uint32_t count = auth && is_option ? 1 : 2;
            redact_range(argv, argc, i + 1, count);
            i += count;
        } else if (is_option && slice_equal_word(argv[i], "keys")) {
            in_keys = true;
        } else if (is_option && !slice_equal_word(argv[i], "copy") &&
                   !slice_equal_word(argv[i], "replace")) {
            redact_rest(argv, argc, i);
            return;
        }
    }
}

/* CLUSTER MIGRATESLOTS SLOTSRANGE first last ... NODE id [NOEVICT] ... The node rejects the option
 * AUTH user password of Valkey 9.2, but logs the command. */
static void redact_migrateslots(struct slice *argv, uint32_t argc)
{
    uint64_t slot;
    for (uint32_t i = 2; i < argc; i++) {
        if (slice_equal_word(argv[i], "node")) {
            i++;
        } else if (!slice_equal_word(argv[i], "slotsrange") &&
                   !slice_equal_word(argv[i], "noevict") && !parse_u64(argv[i], &slot)) {
            redact_rest(argv, argc, i);
            return;
        }
    }
}

/* CONFIG SET name value [name value ...]. An unknown name may be a misspelt secret directive, or a
 * misplaced password. */
static void redact_config(struct slice *argv, uint32_t argc)
{
    for (uint32_t i = 2; i < argc; i += 2) {
        int option = config_option_find(argv[i]);
        if (option < 0) {
            redact_rest(argv, argc, i);
            return;
        }
        if (config_option_flags(option) & SECRET)
            redact_range(argv, argc, i + 1, 1);
    }
}

/* ACL DRYRUN user command [argument ...] */
static void redact_dryrun(struct slice *argv, uint32_t argc)
{
    redact_rest(argv, argc, argc > 3 && command_lookup_called(argv[3]) ? 4 : 3);
}

static redactor *redactor_of(const struct command *cmd, const struct slice *argv, uint32_t argc);

/* The name of a command that carries a password may be misspelt or missing. */
static void redact_unknown(struct slice *argv, uint32_t argc)
{
    redact_rest(argv, argc, command_lookup_called(argv[0]) ? 1 : 0);
}

/* COMMAND GETKEYS command [argument ...]. Returns the redactor of that command, or nullptr. */
static redactor *inner_redactor(const struct slice *argv, uint32_t argc)
{
    if (argc <= 2)
        return nullptr;
    const struct command *cmd = command_lookup_called(argv[2]);
    if (cmd && cmd->subcommands && argc > 3)
        cmd = command_sub_lookup(cmd, argv[3]);
    return cmd ? redactor_of(cmd, argv + 2, argc - 2) : redact_unknown;
}

static void redact_getkeys(struct slice *argv, uint32_t argc)
{
    inner_redactor(argv, argc)(argv + 2, argc - 2);
}

static redactor *redactor_of(const struct command *cmd, const struct slice *argv, uint32_t argc)
{
    static const struct {
        const char *name;
        redactor *redact;
    } rows[] = {
        {"auth", redact_auth},
        {"hello", redact_hello},
        {"migrate", redact_migrate},
        {"cluster|migrateslots", redact_migrateslots},
        {"cluster|setsecret", redact_user},
        {"config|set", redact_config},
        {"acl|setuser", redact_user},
        {"acl|getuser", redact_user},
        {"acl|deluser", redact_user},
        {"acl|dryrun", redact_dryrun},
        {"command|getkeys", redact_getkeys},
        {"command|getkeysandflags", redact_getkeys},
    };
    for (size_t i = 0; i < count_of(rows); i++) {
        if (strcmp(cmd->full_name, rows[i].name) != 0)
            continue;
        bool is_needed = rows[i].redact != redact_getkeys || inner_redactor(argv, argc);
        return is_needed ? rows[i].redact : nullptr;
    }
    return nullptr;
}

const struct slice *redact_secrets(const struct command *cmd, const struct slice *argv,
                                   uint32_t argc, struct slice room[REDACT_ARGS_MAX])
{
    uint32_t shown = argc < REDACT_ARGS_MAX ? argc : REDACT_ARGS_MAX;
    redactor *redact = redactor_of(cmd, argv, shown);
    if (!redact)
        return argv;
    memcpy(room, argv, shown * sizeof(*argv));
    redact(room, shown);
    return room;
}
