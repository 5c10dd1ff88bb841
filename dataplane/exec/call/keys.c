#include "command.h"
#include "check.h"
#include "numbers.h"

struct key_sink {
    uint32_t *out;
    uint32_t max;
    int count;
};

/* Returns the index of the first key (or the base index of a numkeys spec), or 0 if the keyword is
 * absent. */
static int spec_begin(const struct key_spec *spec, const struct slice *argv, int argc)
{
    if (!spec->keyword)
        return spec->begin;
    int start = spec->begin > 0 ? spec->begin : argc + spec->begin;
    int end = spec->begin > 0 ? argc - 1 : 1;
    int step = start <= end ? 1 : -1;
    for (int i = start; i != end && i >= 1 && i < argc; i += step) {
        if (slice_equal_word(argv[i], spec->keyword))
            return i + 1;
    }
    return 0;
}

static int range_last(const struct key_spec *spec, int first, int argc)
{
    if (spec->last >= 0)
        return first + spec->last;
    if (spec->limit <= 1)
        return argc + spec->last;
    return first + (argc - first) / spec->limit + spec->last;
}

/* Adds the keys of one spec to sink. Returns false if the arguments are malformed. */
static bool spec_keys(const struct key_spec *spec, const struct slice *argv, int argc,
                      struct key_sink *sink)
{
    int first = spec_begin(spec, argv, argc);
    if (first == 0)
        return true;
    int step = spec->step > 0 ? spec->step : 1;
    int64_t last;
    if (spec->keynum_step > 0) {
        int64_t count;
        if (first + spec->keynum_index >= argc ||
            !parse_i64(argv[first + spec->keynum_index], &count) || count < 0 || count > argc)
            return false;
        if (count == 0 && sink->count > 0) /* a destination without sources */
            return false;
        first += spec->keynum_first;
        step = spec->keynum_step;
        last = first + (count - 1) * step;
    } else {
        last = range_last(spec, first, argc);
    }
    struct key_sink to = *sink; /* a copy, which the stores cannot alias */
    int64_t i = first;
    for (; i <= last && i < argc && i >= 1; i += step, to.count++) {
        if ((uint32_t)to.count < to.max)
            to.out[to.count] = (uint32_t)i;
    }
    sink->count = to.count;
    return i > last;
}

int command_keys(const struct command *cmd, const struct slice *argv, uint32_t argc, uint32_t *out,
                 uint32_t max)
{
    struct key_sink sink = {out, max, 0};
    if (cmd->find_keys)
        return cmd->find_keys(argv, argc, out, max);
    for (int i = 0; i < KEY_SPECS_MAX && cmd->keys[i].begin != 0; i++) {
        if (cmd->keys[i].flags & KEY_NOT_KEY || cmd->keys[i].begin == KEY_BEGIN_UNKNOWN)
            continue;
        if (!spec_keys(&cmd->keys[i], argv, (int)argc, &sink))
            return -1;
    }
    return sink.count;
}

void command_keys_written(const struct command *cmd, const struct slice *argv, uint32_t argc,
                          bool *written, uint32_t count)
{
    struct key_sink sink = {NULL, 0, 0};
    uint32_t at = 0;
    for (; (cmd->find_keys || cmd->other_database) && at < count; at++)
        written[at] = true;
    for (int i = 0; i < KEY_SPECS_MAX && cmd->keys[i].begin != 0; i++) {
        if (cmd->keys[i].flags & KEY_NOT_KEY || cmd->keys[i].begin == KEY_BEGIN_UNKNOWN)
            continue;
        if (!spec_keys(&cmd->keys[i], argv, (int)argc, &sink))
            break;
        for (; at < count && at < (uint32_t)sink.count; at++)
            written[at] = !(cmd->keys[i].flags & KEY_RO);
    }
}

/* ---- access flags of keys ---- */

/* SET also reads its key if it has GET or a comparison option. Otherwise it only overwrites. */
static uint32_t set_key_flags(const struct slice *argv, uint32_t argc)
{
    static const char *const reading[] = {"get", "ifeq", "ifne", "ifdeq", "ifdne"};
    for (uint32_t i = 3; i < argc; i++) {
        for (unsigned word = 0; word < count_of(reading); word++)
            if (slice_equal_word(argv[i], reading[word]))
                return KEY_RW | KEY_ACCESS | KEY_UPDATE;
    }
    return KEY_OW | KEY_UPDATE;
}

/* BITFIELD is read-only if it has only GET and OVERFLOW operations. */
static uint32_t bitfield_key_flags(const struct slice *argv, uint32_t argc)
{
    uint32_t i = 2;
    while (i < argc) {
        uint32_t words = slice_equal_word(argv[i], "get")        ? 3
                         : slice_equal_word(argv[i], "overflow") ? 2
                                                                 : UINT32_MAX;
        if (words > argc - i)
            return KEY_RW | KEY_ACCESS | KEY_UPDATE;
        i += words;
    }
    return KEY_RO | KEY_ACCESS;
}

static uint32_t variable_key_flags(const struct command *cmd, const struct slice *argv,
                                   uint32_t argc)
{
    if (cmd->acl & ACL_BITMAP)
        return bitfield_key_flags(argv, argc);
    if (cmd->keys[0].flags & KEY_DELETE) /* DELEX, which compares the value if it has options */
        return argc > 2 ? KEY_RW | KEY_ACCESS | KEY_DELETE : KEY_RM | KEY_DELETE;
    return set_key_flags(argv, argc);
}

/* Returns true if the spec selects the argument at index. */
static bool spec_covers(const struct key_spec *spec, const struct slice *argv, uint32_t argc,
                        uint32_t index)
{
    uint32_t indexes[COMMAND_KEYS_INLINE];
    struct key_sink sink = {indexes, COMMAND_KEYS_INLINE, 0};
    if (spec->begin == KEY_BEGIN_UNKNOWN || !spec_keys(spec, argv, (int)argc, &sink))
        return false;
    for (uint32_t i = 0; i < (uint32_t)sink.count && i < COMMAND_KEYS_INLINE; i++) {
        if (indexes[i] == index)
            return true;
    }
    return false;
}

/* Returns the flags of a key found by find_keys: those of the spec that selects it, or else those
 * of the last spec. */
static uint16_t found_key_flags(const struct command *cmd, const struct slice *argv, uint32_t argc,
                                uint32_t index)
{
    uint16_t flags = 0;
    bool covered = false;
    for (int i = 0; i < KEY_SPECS_MAX && cmd->keys[i].begin != 0; i++) {
        bool covers = spec_covers(&cmd->keys[i], argv, argc, index);
        if (covers || !covered)
            flags = cmd->keys[i].flags;
        covered |= covers;
    }
    return flags;
}

static bool specs_have_same_flags(const struct command *cmd)
{
    for (int i = 1; i < KEY_SPECS_MAX && cmd->keys[i].begin != 0; i++) {
        if ((cmd->keys[i].flags ^ cmd->keys[0].flags) & ~KEY_INCOMPLETE)
            return false;
    }
    return true;
}

void command_keys_flags(const struct command *cmd, const struct slice *argv, uint32_t argc,
                        const uint32_t *at, uint32_t count, uint16_t *flags)
{
    struct key_sink sink = {NULL, 0, 0};
    uint32_t done = 0;
    uint32_t all = cmd->keys[0].flags;
    if (all & KEY_VARIABLE)
        all = variable_key_flags(cmd, argv, argc);
    for (bool same_flags = specs_have_same_flags(cmd);
         done < count && (same_flags || cmd->find_keys); done++)
        flags[done] = same_flags ? (uint16_t)all : found_key_flags(cmd, argv, argc, at[done]);
    for (int i = 0; i < KEY_SPECS_MAX && cmd->keys[i].begin != 0 && done < count; i++) {
        if (cmd->keys[i].flags & KEY_NOT_KEY || cmd->keys[i].begin == KEY_BEGIN_UNKNOWN)
            continue;
        if (!spec_keys(&cmd->keys[i], argv, (int)argc, &sink))
            break;
        for (; done < count && done < (uint32_t)sink.count; done++)
            flags[done] = cmd->keys[i].flags;
    }
    for (uint32_t i = 0; i < count; i++)
        flags[i] &= (uint16_t)~KEY_INCOMPLETE; /* find_keys has found all keys */
}
