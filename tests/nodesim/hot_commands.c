#include "hot_commands.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"

#define WORDS_MAX 128
#define COMMAND_SIZE 1024
/* With tiny_slices and slow_cpus, SORT takes up to 2 ms for each element. Longer lists would make
 * a queue of SORTs, or their replay from the AOF, outlast the checks' timeouts. */
#define SLOW_SORT_ELEMENTS_MAX 32
#define TEXT_OF(number) #number
#define NUMBER_TEXT(number) TEXT_OF(number)

/* Runs the commands in ARGV, which end with ';'. At '~' it spins, and may be time-sliced. */
static const char script[] =
    "local words, replies = {}, {} "
    "for _, word in ipairs(ARGV) do "
    "  if word == '~' then for _ = 1, 3000 do end "
    "  elseif word ~= ';' then words[#words + 1] = word "
    "  else replies[#replies + 1], words = redis.call(unpack(words)), {} end "
    "end return replies";
#define SCRIPT_WORD "@script"

const char *const hot_kind_names[HOT_KINDS] = {"counter",  "twin",  "text",   "list",
                                               "zset",     "hash",  "stream", "own",
                                               "register", "queue", "lease"};

/* Choices for choice_append(), with the key as %1$s and the value as %2$06u. */
static const struct {
    const char *writes, *reads;
} commands[HOT_KINDS] = {
    [HOT_COUNTER] = {"INCR %1$s|INCR %1$s|INCRBY %1$s 1", "GET %1$s|GET %1$s|GETEX %1$s EX 90000"},
    [HOT_TWIN] = {"INCR %1$s", "GET %1$s"},
    [HOT_TEXT] = {"APPEND %1$s %2$06u", "GET %1$s|STRLEN %1$s"},
    [HOT_LIST] = {"RPUSH %1$s %2$06u",
                  "LRANGE %1$s 0 -1|LLEN %1$s|LLEN %1$s|SORT %1$s STORE %1$s-sorted"},
    [HOT_ZSET] = {"ZADD %1$s INCR 1 m|ZINCRBY %1$s 1 m", "ZSCORE %1$s m"},
    [HOT_HASH] = {"HINCRBY %1$s f 1", "HGET %1$s f"},
    [HOT_STREAM] = {"XADD %1$s 0-* f %2$06u", "XRANGE %1$s - +|XLEN %1$s|XLEN %1$s|XLEN %1$s"},
    [HOT_OWN] = {"SET %1$s %2$06u", "GET %1$s"},
    [HOT_REGISTER] = {"SET %1$s %2$06u", "GET %1$s"},
    [HOT_QUEUE] = {"LPUSH %1$s %2$06u", "RPOP %1$s|BRPOP %1$s 0.002|BRPOP %1$s-empty %1$s 0.002|"
                                        "BLMOVE %1$s %1$s-taken RIGHT LEFT 0.002"},
    [HOT_LEASE] = {"SET %1$s %2$06u NX PX " NUMBER_TEXT(HOT_LEASE_MS), "GET %1$s"},
};
/* The queue of the second slot runs in the other direction. */
static const char *const mirrored_queue[2] = {"LPOP %1$s|LPOP %1$s|BLPOP %1$s 0.002",
                                              "RPUSH %1$s %2$06u"};
static const char reads_without_sort[] = "LRANGE %1$s 0 -1|LLEN %1$s|LLEN %1$s|LLEN %1$s";

/* ---- requests ---- */

void hot_command_append(struct text *to, const char *format, ...)
{
    char line[COMMAND_SIZE], *rest = line, *bytes;
    const char *words[WORDS_MAX];
    int count = 0;
    va_list args;
    va_start(args, format);
    CHECK(vsnprintf(line, sizeof(line), format, args) < COMMAND_SIZE);
    va_end(args);
    for (const char *word; (word = strsep(&rest, " ")) != NULL; count++) {
        CHECK(count < WORDS_MAX);
        words[count] = strcmp(word, SCRIPT_WORD) == 0 ? script : word;
    }
    long long len = redisFormatCommandArgv(&bytes, count, words, NULL);
    text_append(to, bytes, (size_t)len);
    free(bytes);
}

static bool may_sort(const struct hot_key *list)
{
    return !has(tiny_slices) || !has(slow_cpus) || list->issued <= SLOW_SORT_ELEMENTS_MAX;
}

/* Returns the step's command, until the next call. */
static const char *step_print(const struct hot_step *s, struct rng *rng)
{
    static char line[COMMAND_SIZE];
    struct text format = {0};
    const char *choices = s->writes ? commands[s->key->kind].writes : commands[s->key->kind].reads;
    if (s->key->kind == HOT_QUEUE && s->key->tag > 0)
        choices = mirrored_queue[s->writes];
    if (s->key->kind == HOT_LIST && !s->writes && !may_sort(s->key))
        choices = reads_without_sort;
    if (rng != NULL)
        choice_append(&format, rng, choices);
    else
        text_append(&format, choices, strcspn(choices, "|"));
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    snprintf(line, sizeof(line), format.data, s->key->name, s->value);
#pragma GCC diagnostic pop
    free(format.data);
    return line;
}

static void script_append(struct text *to, const struct hot_request *r, struct rng *rng)
{
    struct text keys = {0}, words = {0};
    unsigned key_count = r->count;
    for (const struct hot_step *s = r->steps; s < r->steps + r->count; s++) {
        const char *command = step_print(s, rng);
        text_printf(&keys, " %s", s->key->name);
        if (strstr(command, "-sorted") != NULL) {
            text_printf(&keys, " %s-sorted", s->key->name);
            key_count++;
        }
        text_printf(&words, " %s ;%s", command, rng_below(rng, 8) == 0 ? " ~" : "");
    }
    hot_command_append(to, "EVAL " SCRIPT_WORD " %u%s%s", key_count, keys.data, words.data);
    free(keys.data);
    free(words.data);
}

/* GETEX and SORT with STORE show a version too, but their replies wait like those of writes. */
static void plain_append(struct text *to, struct hot_request *r, struct rng *rng)
{
    const char *command = step_print(r->steps, rng);
    r->is_plain_read =
        !r->steps[0].writes && strstr(command, "GETEX") == NULL && strstr(command, "STORE") == NULL;
    hot_command_append(to, "%s", command);
}

unsigned hot_request_append(struct text *to, struct hot_request *r, enum hot_form form,
                            struct rng *rng)
{
    const struct hot_step *s = r->steps;
    switch (form) {
    case HOT_PLAIN:
        plain_append(to, r, rng);
        break;
    case HOT_MULTI:
        hot_command_append(to, "MULTI");
        for (unsigned i = 0; i < r->count; i++)
            hot_command_append(to, "%s", step_print(&s[i], rng));
        hot_command_append(to, "EXEC");
        return r->count + 2;
    case HOT_SCRIPT:
        script_append(to, r, rng);
        break;
    case HOT_MGET:
        r->is_plain_read = true;
        hot_command_append(to, "MGET %s %s %s", s[0].key->name, s[1].key->name, s[2].key->name);
        break;
    case HOT_MSET:
        hot_command_append(to, "MSET {%c}hot-last %u %s %u", 'a' + s->key->tag, s->value,
                           s->key->name, s->value);
        break;
    }
    return 1;
}

/* ---- replies ---- */

[[noreturn]] static void reply_reject(const struct hot_step *s, const redisReply *reply)
{
    failure_subject(s->key->name);
    fail("a wrong result for a hot key", "a %s of %s has returned %s", s->writes ? "write" : "read",
         s->key->name, reply_summary(reply));
}

/* Returns the number in the reply, or 0 for nil. */
static unsigned number_take(const struct hot_step *s, const redisReply *reply)
{
    char *end;
    if (reply->type == REDIS_REPLY_INTEGER || reply->type == REDIS_REPLY_NIL)
        return (unsigned)reply->integer;
    if (reply->type != REDIS_REPLY_STRING)
        reply_reject(s, reply);
    bool is_id = s->key->kind == HOT_STREAM && strncmp(reply->str, "0-", 2) == 0;
    unsigned number = (unsigned)strtoul(reply->str + (is_id ? 2 : 0), &end, 10);
    if (*end != '\0' || number == 0)
        reply_reject(s, reply);
    return number;
}

/* Returns the number of values in a whole text, list or stream. */
static unsigned values_take(const struct hot_step *s, const redisReply *reply)
{
    char digits[DIGITS + 1] = "";
    unsigned count = (unsigned)(reply->elements + reply->len / DIGITS);
    if (reply->len % DIGITS != 0)
        reply_reject(s, reply);
    for (unsigned i = 0; i < count; i++) {
        const redisReply *item = reply->elements > 0 ? reply->element[i] : NULL;
        if (item != NULL && item->elements == 2 && item->element[1]->elements == 2)
            item = item->element[1]->element[1]; /* a stream's entry */
        if (item == NULL)
            memcpy(digits, reply->str + i * DIGITS, DIGITS);
        hot_history_observe(s, i + 1, item ? number_take(s, item) : (unsigned)atoi(digits));
    }
    return count;
}

static unsigned sequence_take(const struct hot_step *s, const redisReply *reply)
{
    if (!s->writes && reply->type != REDIS_REPLY_INTEGER)
        return values_take(s, reply);
    unsigned length = number_take(s, reply) / (s->key->kind == HOT_TEXT ? DIGITS : 1);
    if (s->writes)
        hot_history_observe(s, length, s->value);
    return length;
}

static unsigned step_take(const struct hot_step *s, const redisReply *reply)
{
    enum hot_kind kind = s->key->kind;
    if (kind == HOT_TEXT || kind == HOT_LIST || kind == HOT_STREAM)
        return sequence_take(s, reply);
    if (kind == HOT_QUEUE && reply->elements == 2)
        return number_take(s, reply->element[1]);
    if (!s->writes || kind < HOT_OWN || kind == HOT_QUEUE)
        return number_take(s, reply);
    if (kind == HOT_LEASE && reply->type == REDIS_REPLY_NIL)
        return 0;
    if (reply->type != REDIS_REPLY_STATUS || strcmp(reply->str, "OK") != 0)
        reply_reject(s, reply);
    return s->value;
}

bool hot_request_take(struct hot_request *r, enum hot_form form, const redisReply *reply)
{
    bool is_array = form != HOT_PLAIN && form != HOT_MSET;
    if (!reply_is_good(reply))
        return false;
    if (is_array && reply->elements != r->count)
        reply_reject(r->steps, reply);
    for (unsigned i = 0; i < r->count; i++) {
        const redisReply *part = is_array ? reply->element[i] : reply;
        if (!reply_is_good(part))
            return false;
        r->steps[i].start_ns = r->start_ns;
        r->steps[i].result = step_take(&r->steps[i], part);
    }
    return true;
}
