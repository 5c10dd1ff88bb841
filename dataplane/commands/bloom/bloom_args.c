/* The arguments of BF.RESERVE and BF.INSERT. */
#include "bloom_call.h"

static bool refuse(struct call *c, const char *error)
{
    reply_error(c->reply, error);
    return false;
}

static bool refuse_arity(struct call *c)
{
    command_reply_arity(c);
    return false;
}

struct bloom_args bloom_args_default(const struct call *c)
{
    const struct config *config = c->worker->config;
    return (struct bloom_args){.capacity = config->bf_initial_size,
                               .expansion = config->bf_expansion_factor,
                               .first_item = 2};
}

/* Returns the index of an option of BF.RESERVE, or 0. RedisBloom ignores unknown words there. */
static uint32_t option_find(const struct call *c, const char *name)
{
    for (uint32_t i = 4; i < c->argc; i++)
        if (slice_equal_word(c->argv[i], name))
            return i;
    return 0;
}

bool bloom_args_of_reserve(struct call *c, struct bloom_args *args)
{
    if (c->argc > 7)
        return refuse_arity(c);
    if (!parse_double(c->argv[2], &args->error))
        return refuse(c, "ERR bad error rate");
    if (args->error <= 0 || args->error >= 1)
        return refuse(c, "ERR error rate must be in the range (0.000000, 1.000000)");
    if (!parse_i64(c->argv[3], &args->capacity))
        return refuse(c, "ERR bad capacity");
    /* RedisBloom 2 has no upper limit, and may be the primary. */
    if (args->capacity < 1 || (args->capacity > BLOOM_CAPACITY_MAX && !call_is_applied(c)))
        return refuse(c, "ERR capacity must be in the range [1, 1073741824]");
    args->nonscaling = option_find(c, "nonscaling") != 0;
    uint32_t at = option_find(c, "expansion");
    if (at == 0)
        return true;
    if (at + 1 == c->argc)
        return refuse(c, "ERR no expansion");
    if (!parse_i64(c->argv[at + 1], &args->expansion))
        return refuse(c, "ERR bad expansion");
    if (args->nonscaling && args->expansion != 0)
        return refuse(c, "Nonscaling filters cannot expand");
    if (args->expansion < 0 || args->expansion > BLOOM_EXPANSION_MAX)
        return refuse(c, "ERR expansion must be in the range [0, 32768]");
    return true;
}

/* RedisBloom recognises the options of BF.INSERT by their first letters, and replicates them as the
 * client has spelled them. */
static bool begins(struct slice word, const char *prefix)
{
    size_t len = strlen(prefix);
    return word.len >= len && slice_equal_word(slice_from(word.data, len), prefix);
}

static bool value_parse(struct call *c, struct slice name, struct slice value,
                        struct bloom_args *args)
{
    if (begins(name, "c"))
        return arg_range(c, value, 1, call_is_applied(c) ? INT64_MAX : BLOOM_CAPACITY_MAX,
                         "Bad capacity", &args->capacity);
    if (!begins(name, "er"))
        return arg_range(c, value, 0, BLOOM_EXPANSION_MAX, "Bad expansion", &args->expansion);
    return (parse_double(value, &args->error) && args->error > 0 && args->error < 1) ||
           refuse(c, "Bad error rate");
}

bool bloom_args_of_insert(struct call *c, struct bloom_args *args)
{
    uint32_t at = 2;
    for (; at < c->argc && !begins(c->argv[at], "i"); at++) {
        struct slice name = c->argv[at];
        if (begins(name, "noc"))
            args->must_exist = true;
        else if (begins(name, "n"))
            args->nonscaling = true;
        else if (!begins(name, "c") && !begins(name, "e"))
            return refuse(c, "Unknown argument received");
        else if (++at < c->argc && !value_parse(c, name, c->argv[at], args))
            return false;
        call_pace(c, 1);
    }
    args->first_item = at + 1;
    return args->first_item < c->argc || refuse_arity(c);
}
