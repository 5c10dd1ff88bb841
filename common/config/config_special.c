/* Directives with their own syntax: client-output-buffer-limit (groups of class, hard limit, soft
 * limit and soft seconds), shutdown-on-*, rename-command, user, save (pairs of seconds and
 * changes), and latency-tracking-info-percentiles. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "config_table.h"
#include "numbers.h"
#include "reserve.h"

const char *const client_class_names[CLIENT_CLASSES] = {"normal", "slave", "pubsub"};

/* Redis leaves normal clients without a limit; a node with bounded memory cannot. */
const struct output_limit client_output_limit_defaults[CLIENT_CLASSES] = {
    [CLIENT_NORMAL] = {1ull << 30, 0, 0},
    [CLIENT_REPLICA] = {256ull << 20, 64ull << 20, 60},
    [CLIENT_PUBSUB] = {32ull << 20, 8ull << 20, 60},
};

#define GROUP_WORDS 4
/* Enough to specify every class four times. */
#define WORDS_MAX (GROUP_WORDS * CLIENT_CLASSES * 4)
/* Maximum length of the save value. Several save lines accumulate and CONFIG REWRITE merges them,
 * so one line must accept as many words as fit in this length. */
#define SAVE_BYTES_MAX 1152
#define PERCENTILES_MAX 64

/* Splits words at spaces, because CONFIG SET passes the whole value as one word. Returns the number
 * of tokens, or -1 if there are more than max. */
static int words_split(const struct slice *words, int word_count, struct slice *tokens, int max)
{
    int count = 0;
    for (int i = 0; i < word_count; i++) {
        size_t at = 0;
        while (at < words[i].len) {
            const uint8_t *start = words[i].data + at;
            const uint8_t *blank = memchr(start, ' ', words[i].len - at);
            size_t len = blank ? (size_t)(blank - start) : words[i].len - at;
            at += len + 1;
            if (len == 0)
                continue;
            if (count == max)
                return -1;
            tokens[count++] = slice_from(start, len);
        }
    }
    return count;
}

static int client_class_find(struct slice word)
{
    if (slice_equal_word(word, "replica"))
        return CLIENT_REPLICA;
    for (int i = 0; i < CLIENT_CLASSES; i++) {
        if (slice_equal_word(word, client_class_names[i]))
            return i;
    }
    return -1;
}

bool output_limit_set(struct config *config, const struct slice *words, int word_count,
                      char err[CONFIG_ERROR_SIZE])
{
    struct slice tokens[WORDS_MAX];
    int count = words_split(words, word_count, tokens, WORDS_MAX);
    if (count < 0 || word_count == 0 || count % GROUP_WORDS != 0) {
        snprintf(err, CONFIG_ERROR_SIZE,
                 "Wrong number of arguments in buffer limit configuration.");
        return false;
    }
    struct output_limit limits[CLIENT_CLASSES];
    memcpy(limits, config->client_output_limit, sizeof(limits));
    for (int i = 0; i < count; i += GROUP_WORDS) {
        int class = client_class_find(tokens[i]);
        if (class < 0) {
            snprintf(err, CONFIG_ERROR_SIZE,
                     "Invalid client class specified in buffer limit configuration.");
            return false;
        }
        struct output_limit *limit = &limits[class];
        if (!parse_memory(tokens[i + 1], &limit->hard_bytes) ||
            !parse_memory(tokens[i + 2], &limit->soft_bytes) ||
            !parse_i64(tokens[i + 3], &limit->soft_s) || limit->soft_s < 0) {
            snprintf(err, CONFIG_ERROR_SIZE,
                     "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
            return false;
        }
    }
    memcpy(config->client_output_limit, limits, sizeof(limits));
    return true;
}

/* Configuration files use "replica" since Redis 5. */
static const char *class_name(int class, bool for_file)
{
    return for_file && class == CLIENT_REPLICA ? "replica" : client_class_names[class];
}

char *output_limit_print(const struct config *config, bool for_file)
{
    char text[CLIENT_CLASSES * 96], hard[MEMORY_TEXT_SIZE], soft[MEMORY_TEXT_SIZE];
    size_t len = 0;
    for (int i = 0; i < CLIENT_CLASSES; i++) {
        const struct output_limit *limit = &config->client_output_limit[i];
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%s %s %s %" PRId64,
                                i > 0 ? " " : "", class_name(i, for_file),
                                memory_text(hard, limit->hard_bytes, for_file),
                                memory_text(soft, limit->soft_bytes, for_file), limit->soft_s);
        CHECK(len < sizeof(text));
    }
    char *copy = must_strdup(text);
    return copy;
}

bool output_limit_is_default(const struct config *config)
{
    for (int i = 0; i < CLIENT_CLASSES; i++) {
        const struct output_limit *limit = &config->client_output_limit[i];
        const struct output_limit *plain = &client_output_limit_defaults[i];
        if (limit->hard_bytes != plain->hard_bytes || limit->soft_bytes != plain->soft_bytes ||
            limit->soft_s != plain->soft_s)
            return false;
    }
    return true;
}

/* ---- shutdown-on-sigterm, shutdown-on-sigint ---- */

static const char *const end_names[] = {"save", "nosave", "now", "force", "safe", "failover"};

/* Adds the flag for word to *set; "default" adds none. Returns false if word is unknown. */
static bool end_word_find(struct slice word, unsigned *set)
{
    for (unsigned i = 0; i < count_of(end_names); i++) {
        if (slice_equal_word(word, end_names[i])) {
            *set |= 1u << i;
            return true;
        }
    }
    return slice_equal_word(word, "default");
}

bool end_words_set(char **text, const struct slice *words, int word_count,
                   char err[CONFIG_ERROR_SIZE])
{
    struct slice tokens[WORDS_MAX];
    char whole[64] = "";
    unsigned set = 0;
    int count = words_split(words, word_count, tokens, WORDS_MAX);
    bool known = count > 0;
    for (int i = 0; i < count && known; i++)
        known = end_word_find(tokens[i], &set);
    if (!known) {
        snprintf(err, CONFIG_ERROR_SIZE,
                 "argument(s) must be one of the following: default, save, "
                 "nosave, now, force");
        return false;
    }
    if ((set & END_SAVE) && (set & END_NOSAVE)) {
        snprintf(err, CONFIG_ERROR_SIZE,
                 "shutdown options SAVE and NOSAVE can't be used simultaneously");
        return false;
    }
    for (unsigned i = 0; i < count_of(end_names); i++) {
        if (set & 1u << i)
            snprintf(whole + strlen(whole), sizeof(whole) - strlen(whole), "%s%s",
                     whole[0] ? " " : "", end_names[i]);
    }
    free(*text);
    *text = must_strdup(set ? whole : "default");
    return true;
}

unsigned config_end_words(const char *text)
{
    struct slice word = slice_str(text), tokens[WORDS_MAX];
    unsigned set = 0;
    int count = words_split(&word, 1, tokens, WORDS_MAX);
    for (int i = 0; i < count; i++)
        (void)end_word_find(tokens[i], &set);
    return set;
}

/* ---- rename-command ---- */

/* Appends "from to\n" to config->renames. */
bool config_rename_add(struct config *config, struct slice from, struct slice to,
                       char err[CONFIG_ERROR_SIZE])
{
    size_t len = strlen(config->renames);
    bool valid = from.len > 0 && from.len <= CONFIG_RENAME_MAX && to.len <= CONFIG_RENAME_MAX;
    for (size_t i = 0; valid && i < from.len; i++)
        valid = from.data[i] > ' ';
    for (size_t i = 0; valid && i < to.len; i++)
        valid = to.data[i] > ' ';
    if (!valid) {
        snprintf(err, CONFIG_ERROR_SIZE,
                 "a command name must not contain whitespace or exceed %d bytes",
                 CONFIG_RENAME_MAX);
        return false;
    }
    config->renames = must_realloc(config->renames, len + from.len + to.len + 3);
    sprintf(config->renames + len, "%.*s %.*s\n", (int)from.len, (const char *)from.data,
            (int)to.len, (const char *)to.data);
    return true;
}

bool config_rename_next(const char **at, struct slice *from, struct slice *to)
{
    size_t blank = strcspn(*at, " "), end = strcspn(*at, "\n");
    if (**at == '\0')
        return false;
    *from = slice_from(*at, blank);
    *to = slice_from(*at + blank + 1, end - blank - 1);
    *at += end + 1;
    return true;
}

/* ---- save ---- */

bool save_point_next(const char **at, struct save_point *point)
{
    char *end;
    if (!**at)
        return false;
    point->seconds = strtoll(*at, &end, 10);
    point->changes = strtoll(end, &end, 10);
    *at = end;
    return true;
}

static bool has_save_point(const char *text, int64_t seconds, int64_t changes)
{
    struct save_point point;
    while (save_point_next(&text, &point)) {
        if (point.seconds == seconds && point.changes == changes)
            return true;
    }
    return false;
}

/* As in Redis, the first save line of a file replaces the default and later lines accumulate.
 * Duplicates are skipped, because CONFIG REWRITE also writes the save points that the command line
 * will repeat. */
bool save_points_set(struct config *config, const struct slice *words, int word_count, bool booting,
                     char err[CONFIG_ERROR_SIZE])
{
    struct slice tokens[SAVE_BYTES_MAX / 2];
    char text[SAVE_BYTES_MAX];
    int count = words_split(words, word_count, tokens, (int)count_of(tokens));
    /* save "" clears the points of earlier lines; save without a value clears only the defaults. */
    bool adds = booting && config->save_given && (count > 0 || word_count == 0) && config->save[0];
    size_t len = (size_t)snprintf(text, sizeof(text), "%s", adds ? config->save : "");
    bool valid = count >= 0 && count % 2 == 0;
    for (int i = 0; i < count && valid; i += 2) {
        int64_t seconds, changes;
        valid = parse_i64(tokens[i], &seconds) && parse_i64(tokens[i + 1], &changes) &&
                seconds >= 1 && changes >= 0;
        if (!valid || has_save_point(text, seconds, changes))
            continue;
        valid = len < sizeof(text) - 48;
        if (valid)
            len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%" PRId64 " %" PRId64,
                                    len > 0 ? " " : "", seconds, changes);
    }
    if (!valid) {
        snprintf(err, CONFIG_ERROR_SIZE, "Invalid save parameters");
        return false;
    }
    free(config->save);
    config->save = must_strdup(text);
    config->save_given |= booting;
    return true;
}

bool percentiles_set(struct config *config, const struct slice *words, int word_count,
                     char err[CONFIG_ERROR_SIZE])
{
    static const char name[] = "latency-tracking-info-percentiles";
    struct slice tokens[PERCENTILES_MAX];
    char text[PERCENTILES_MAX * sizeof("100.000000")] = "";
    size_t len = 0;
    int count = words_split(words, word_count, tokens, PERCENTILES_MAX);
    if (count < 0)
        return refuse(err, "%s takes at most %d parameters", name, PERCENTILES_MAX);
    for (int i = 0; i < count; i++) {
        double percent;
        if (!parse_double(tokens[i], &percent))
            return refuse(err, "Invalid %s parameters", name);
        if (!(percent >= 0 && percent <= 100))
            return refuse(err, "%s parameters should sit between [0.0,100.0]", name);
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%f", i > 0 ? " " : "", percent);
        while (text[len - 1] == '0')
            len--;
        len -= text[len - 1] == '.';
    }
    free(config->latency_percentiles);
    config->latency_percentiles = must_strndup(text, len);
    return true;
}
