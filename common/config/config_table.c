#include "config_table.h"
#include <string.h>
#include "check.h"

static const struct option options[] = {
#define OPT_INT(name, field, def, min, max, flags, help) \
    {name, OPTION_INT, flags, offsetof(struct config, field), {def, min, max, 0, 0, 0}, NULL, help},
#define OPT_MEM(name, field, def, min, max, flags, help) \
    {name, OPTION_MEM, flags, offsetof(struct config, field), {0, 0, 0, def, min, max}, NULL, help},
#define OPT_BOOL(name, field, def, flags, help) \
    {name, OPTION_BOOL, flags, offsetof(struct config, field), {def, 0, 1, 0, 0, 0}, NULL, help},
#define OPT_ENUM(name, field, def, words, flags, help) \
    {name, OPTION_ENUM, flags, offsetof(struct config, field), {def, 0, 0, 0, 0, 0}, words, help},
#define OPT_STR(name, field, def, flags, help) \
    {name, OPTION_STR, flags, offsetof(struct config, field), {0}, def, help},
#define OPT_BYTES(name, field, flags, help) \
    {name, OPTION_BYTES, flags, offsetof(struct config, field), {0}, NULL, help},
#define OPT_SPECIAL(name, field, flags, help) \
    {name, OPTION_SPECIAL, flags, offsetof(struct config, field), {0}, NULL, help},
#include "options.def"
#undef OPT_INT
#undef OPT_MEM
#undef OPT_BOOL
#undef OPT_ENUM
#undef OPT_STR
#undef OPT_BYTES
#undef OPT_SPECIAL
};

int config_option_count(void)
{
    return (int)count_of(options);
}

const struct option *option_row(int index)
{
    CHECK(index >= 0);
    CHECK(index < config_option_count());
    return &options[index];
}

const struct option *option_resolve(int index)
{
    const struct option *option = option_row(index);
    if (!(option->flags & ALIAS))
        return option;
    int target = config_option_find(slice_str(option->help));
    CHECK(target >= 0);
    return option_row(target);
}

/* The length of each row's name, so that memchr() finds the few candidates for a lookup. */
static const uint8_t name_lens[] = {
#define NAME_LEN(name, ...) sizeof(name) - 1,
#define OPT_INT NAME_LEN
#define OPT_MEM NAME_LEN
#define OPT_BOOL NAME_LEN
#define OPT_ENUM NAME_LEN
#define OPT_STR NAME_LEN
#define OPT_BYTES NAME_LEN
#define OPT_SPECIAL NAME_LEN
#include "options.def"
};

int config_option_find(struct slice name)
{
    const uint8_t *at = name_lens, *end = name_lens + count_of(name_lens);
    if (name.len == 0 || name.len > UINT8_MAX)
        return -1;
    int initial = name.data[0] | 0x20; /* in lower case, if it is a letter */
    for (; (at = memchr(at, (int)name.len, (size_t)(end - at))) != NULL; at++) {
        const char *candidate = options[at - name_lens].name;
        if ((candidate[0] | 0x20) == initial && slice_equal_word(name, candidate))
            return (int)(at - name_lens);
    }
    return -1;
}

const char *config_option_name(int index)
{
    return option_row(index)->name;
}

int config_option_flags(int index)
{
    return option_row(index)->flags;
}

const char *config_option_help(int index)
{
    return option_row(index)->help;
}

const char *config_option_choices(int index)
{
    const struct option *option = option_resolve(index);
    return option->kind == OPTION_ENUM ? option->text : NULL;
}

#define MORE_ADDRESSES "use floating-ip for additional addresses"

const char *config_option_more(int index)
{
    static const struct {
        const char *name, *more;
    } rows[] = {
        {"ip", MORE_ADDRESSES},
        {"ip6", MORE_ADDRESSES},
        {"floating-ip", "list all addresses on one line, or add one with +ADDRESS"},
        {"bind", "list all addresses on one line"},
        {"cluster-bus-allow", "list all addresses on one line"},
        {"priority-subnets", "list all subnets on one line"},
        {"tls-ticket-peers", "list all names on one line"},
        {"gateway", "only one value is supported"},
        {"gateway6", "only one value is supported"},
        {"nic", "only one NIC port is supported"},
        {"vlan", "use networks for additional VLANs"},
        {"networks", "list all networks on one line"},
        {"routes", "list all routes on one line"},
        {"unixsocket", "only one value is supported"},
        {"tls-ca-cert-file", "put all CA certificates in one file"},
        {"tls-expected-peer-name", "list all names on one line"},
    };
    for (size_t i = 0; i < count_of(rows); i++) {
        if (strcmp(option_resolve(index)->name, rows[i].name) == 0)
            return rows[i].more;
    }
    return NULL;
}

const char *config_option_fixed(int index)
{
    const char *name = option_resolve(index)->name;
    if (strcmp(name, "ip") == 0 || strcmp(name, "ip6") == 0)
        return "can't set immutable config; " MORE_ADDRESSES;
    return "can't set immutable config";
}

struct slice option_enum_word(const struct option *option, int index)
{
    const char *at = option->text;
    for (; index > 0; index--) {
        at = strchr(at, '|');
        if (!at)
            return slice_from(NULL, 0);
        at++;
    }
    return slice_from(at, strcspn(at, "|"));
}
