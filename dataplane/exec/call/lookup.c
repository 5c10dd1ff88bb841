#include "command.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "name_key.h"
#include "reserve.h"
#include "rules.h"

/* An open-addressing table of lower-case command names. Short names are also stored in upper case,
 * as clients send them. The table is at most a quarter full, so most lookups take one probe. */
#define LOOKUP_SIZE 4096
struct lookup_row {
    struct name_key key;
    const struct command *command;
};
static struct lookup_row lookup[LOOKUP_SIZE];
static const struct command *table;
static unsigned table_count, command_ids;

struct rename {
    const struct command *command;
    char to[COMMAND_NAME_MAX + 1]; /* empty: the command is disabled */
};
static struct rename renames[COMMAND_RENAMES_MAX];
static unsigned rename_count;

/* The subcommands of Redis 7.0 that this node lacks. Hardened configurations name them, so ACL
 * rules accept them. Each has a command id and its categories in Redis. */
static const struct {
    const char *name;
    uint32_t categories;
} absent[] = {
    {"script|debug", ACL_SLOW | ACL_SCRIPTING},
};

static void lookup_insert(const struct command *cmd, const struct name_key *key)
{
    unsigned at = name_key_hash(key) % LOOKUP_SIZE;
    while (lookup[at].command) {
        CHECK(!name_key_equal(&lookup[at].key, key));
        at = (at + 1) % LOOKUP_SIZE;
    }
    lookup[at] = (struct lookup_row){*key, cmd};
}

static void lookup_add(const struct command *cmd)
{
    struct name_key key;
    CHECK(name_key_of(slice_str(cmd->name), &key));
    lookup_insert(cmd, &key);
    struct name_key capitals = {{name_key_capitals(key.word[0])}, key.len};
    if (key.len < 8 && !name_key_equal(&capitals, &key))
        lookup_insert(cmd, &capitals);
}

/* Returns a subcommand's full name, such as "client|list", for ACL rules, statistics and errors. */
static const char *full_name_of(const char *parent, const char *name)
{
    size_t size = strlen(parent) + strlen(name) + 2;
    char *text = must_malloc(size);
    size_t at = strlen(parent);
    memcpy(text, parent, at);
    text[at] = '|';
    memcpy(text + at + 1, name, strlen(name) + 1);
    return text;
}

/* Returns true if admit() has no check that is specific to the command, and dispatch only locks its
 * key and calls its handler. A request is simple only if it has exactly one key. */
static bool may_be_simple(const struct command *cmd)
{
    const uint32_t special = CMD_BLOCKING | CMD_MAY_REPLICATE | CMD_PROTECTED | CMD_PUBSUB |
                             CMD_PARKS | CMD_ASKING | CMD_LOCK_ALL;
    bool has_one_key_spec = cmd->keys[0].begin > 0 && cmd->keys[1].begin == 0 && !cmd->find_keys;
    return has_one_key_spec && !(cmd->flags & special) && !(cmd->acl & ACL_SCRIPTING) &&
           !cmd->subcommands && !cmd->any_key && !cmd->other_database && !cmd->flags_now;
}

/* Some commands without CMD_ONE_KEY are flagged as fast, but change the client's state, block,
 * visit subscribers or reach other databases. */
static bool is_short(const struct command *cmd)
{
    if (cmd->flags & CMD_ONE_KEY)
        return cmd->flags & (CMD_FAST | CMD_LOCK_SELF);
    const uint32_t not_short = CMD_NOSCRIPT | CMD_BLOCKING | CMD_PUBSUB | CMD_LOCK_ALL;
    return (cmd->flags & (CMD_FAST | not_short)) == CMD_FAST;
}

static uint8_t traits_of(const struct command *cmd)
{
    unsigned traits = is_short(cmd) ? TRAIT_SHORT : 0;
    if (!may_be_simple(cmd))
        return (uint8_t)traits;
    if (cmd->flags & CMD_WRITE)
        traits |= TRAIT_WRITES_KEY | (cmd->role == ROLE_SET ? TRAIT_SET : 0);
    else if (cmd->flags & CMD_READONLY)
        traits |= TRAIT_READS_KEY | (cmd->role == ROLE_GET ? TRAIT_GET : 0);
    return (uint8_t)traits;
}

static void command_number(struct command *cmd, const char *parent)
{
    if (!cmd->full_name)
        cmd->full_name = parent ? full_name_of(parent, cmd->name) : cmd->name;
    cmd->id = (uint16_t)command_ids++;
    const struct key_spec *keys = cmd->keys;
    if (keys[0].begin > 0 && !keys[0].keyword && !keys[0].keynum_step && keys[0].last == 0 &&
        keys[1].begin == 0 && !(keys[0].flags & KEY_NOT_KEY) && abs(cmd->arity) > keys[0].begin &&
        !cmd->other_database)
        cmd->flags |= CMD_ONE_KEY;
    cmd->traits = traits_of(cmd);
    /* Subcommand arrays are writable, like the table itself. */
    for (struct command *sub = (struct command *)(uintptr_t)cmd->subcommands; sub && sub->name;
         sub++)
        command_number(sub, cmd->name);
}

/* The command table in the form that ACL rules use. */
static struct rules_command rules_commands[RULES_COMMANDS_MAX];
static const struct command *by_id[RULES_COMMANDS_MAX];

static void rules_command_add(const struct command *cmd, uint16_t parent)
{
    CHECK(cmd->id < RULES_COMMANDS_MAX);
    by_id[cmd->id] = cmd;
    rules_commands[cmd->id] = (struct rules_command){cmd->full_name, cmd->acl, parent};
    for (const struct command *sub = cmd->subcommands; sub && sub->name; sub++)
        rules_command_add(sub, cmd->id);
}

/* Gives the next ids to the absent subcommands of a container. */
static void absent_subcommands_add(const char *container, uint16_t container_id)
{
    size_t len = strlen(container);
    for (size_t i = 0; i < count_of(absent); i++) {
        if (strncmp(absent[i].name, container, len) != 0 || absent[i].name[len] != '|')
            continue;
        CHECK(command_ids < RULES_COMMANDS_MAX);
        rules_commands[command_ids++] =
            (struct rules_command){absent[i].name, absent[i].categories, container_id};
    }
}

void command_table_set(struct command *commands, unsigned count)
{
    CHECK(count * 2 * 4 <= LOOKUP_SIZE);
    memset(lookup, 0, sizeof(lookup));
    memset(by_id, 0, sizeof(by_id));
    command_ids = 0;
    rename_count = 0;
    table = commands;
    table_count = count;
    for (unsigned i = 0; i < count; i++) {
        command_number(&commands[i], NULL);
        lookup_add(&commands[i]);
        rules_command_add(&commands[i], commands[i].id);
        absent_subcommands_add(commands[i].name, commands[i].id);
    }
    rules_commands_set(rules_commands, command_ids);
}

const struct command *command_by_id(unsigned id)
{
    CHECK(id < command_ids);
    return by_id[id];
}

unsigned command_count(void)
{
    return table_count;
}

unsigned command_id_count(void)
{
    return command_ids;
}

const struct command *command_at(unsigned index)
{
    CHECK(index < table_count);
    return &table[index];
}

/* ---- rename-command ---- */

static struct rename *rename_find(struct slice to)
{
    for (unsigned i = 0; i < rename_count; i++) {
        if (to.len > 0 && slice_equal_word(to, renames[i].to))
            return &renames[i];
    }
    return NULL;
}

/* Leaves a tombstone with an impossible name, so that later entries of the probe sequence stay
 * reachable. */
static void lookup_remove(const struct command *cmd)
{
    for (unsigned at = 0; at < LOOKUP_SIZE; at++) {
        if (lookup[at].command == cmd)
            lookup[at].key = (struct name_key){.len = UINT64_MAX};
    }
}

const char *command_rename(struct slice from, struct slice to)
{
    const struct command *cmd = command_lookup(from);
    struct rename *rename = cmd ? &renames[rename_count] : rename_find(from);
    if (!rename)
        return "No such command in rename-command";
    if (to.len > 0 && (command_lookup(to) || rename_find(to)))
        return "Target command name already exists";
    static_assert(COMMAND_NAME_MAX == 128 && COMMAND_RENAMES_MAX == 256, "update the messages");
    if (to.len > COMMAND_NAME_MAX)
        return "The new command name is longer than 128 bytes";
    if (cmd && rename_count == COMMAND_RENAMES_MAX)
        return "At most 256 commands can be renamed";
    if (cmd) {
        lookup_remove(cmd);
        rename->command = cmd;
        rename_count++;
    }
    memcpy(rename->to, to.data, to.len);
    rename->to[to.len] = '\0';
    return NULL;
}

const struct command *command_lookup_renamed(struct slice *name, bool original)
{
    const struct rename *found = original ? NULL : rename_find(*name);
    for (unsigned i = 0; original && i < rename_count && !found; i++) {
        if (slice_equal_word(*name, renames[i].command->name))
            found = &renames[i];
    }
    if (!found)
        return NULL;
    *name = slice_str(found->command->name);
    return found->command;
}

const struct command *command_lookup_called(struct slice name)
{
    const struct command *cmd = command_lookup(name);
    return cmd ? cmd : command_lookup_renamed(&name, false);
}

bool command_is_hidden(const struct command *cmd)
{
    for (unsigned i = 0; i < rename_count; i++) {
        if (renames[i].command == cmd)
            return renames[i].to[0] == '\0';
    }
    return false;
}

/* ---- lookup ---- */

static inline const struct command *lookup_find(const struct name_key *key)
{
    for (unsigned at = name_key_hash(key) % LOOKUP_SIZE; lookup[at].command;
         at = (at + 1) % LOOKUP_SIZE) {
        if (likely_true(name_key_equal(&lookup[at].key, key)))
            return lookup[at].command;
    }
    return NULL;
}

/* Probes once for a name shorter than 8 bytes, without case folding. The key's other words are
 * 0. */
static inline const struct command *lookup_short(uint64_t word, size_t len)
{
    struct name_key key = {{word}, len};
    const struct lookup_row *row = &lookup[name_key_hash(&key) % LOOKUP_SIZE];
    bool is_it = row->key.word[0] == word && row->key.len == len;
    return likely_true(is_it) ? row->command : NULL;
}

const struct command *command_lookup(struct slice name)
{
    struct name_key key;
    if (likely_true(name.len < 8)) {
        uint64_t word = name_key_load_short(name.data, name.len);
        const struct command *found = lookup_short(word, name.len);
        if (likely_true(found != NULL))
            return found;
        key = (struct name_key){{name_key_fold(word)}, name.len};
        return lookup_find(&key);
    }
    return name_key_of(name, &key) ? lookup_find(&key) : NULL;
}

const struct command *command_sub_lookup(const struct command *parent, struct slice name)
{
    for (const struct command *sub = parent->subcommands; sub && sub->name; sub++) {
        if (slice_equal_word(name, sub->name))
            return sub;
    }
    return NULL;
}
