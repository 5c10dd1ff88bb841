#include "config_users.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "config_file.h"
#include "large_text.h"
#include "users_file.h"

bool config_users_add(struct config *config, size_t *known_len, const struct slice *words,
                      int word_count, char err[CONFIG_ERROR_SIZE])
{
    constexpr size_t PROBE_EVERY_BYTES = 256 << 10;
    size_t len = *known_len + strlen(config->users + *known_len), more = 2;
    bool valid = word_count > 0 && words[0].len > 0;
    for (int i = 0; i < word_count && valid; i++) {
        more += words[i].len + 1;
        valid = words[i].len == 0 || (!memchr(words[i].data, '\n', words[i].len) &&
                                      !memchr(words[i].data, '\0', words[i].len));
    }
    if (!valid) {
        snprintf(err, CONFIG_ERROR_SIZE,
                 "user takes a name and rules, which must not contain newlines or NUL bytes");
        return false;
    }
    bool fits = len / PROBE_EVERY_BYTES == (len + more) / PROBE_EVERY_BYTES ||
                reserve_can_map(2 * (len + more) + RESERVE_LAST_HEADROOM);
    char *users = fits ? realloc(config->users, len + more) : nullptr;
    if (!users) {
        snprintf(err, CONFIG_ERROR_SIZE, "not enough memory for the users");
        errno = ENOMEM;
        return false;
    }
    for (int i = 0; i < word_count; i++) {
        if (words[i].len == 0)
            continue;
        memcpy(users + len, words[i].data, words[i].len);
        len += words[i].len;
        users[len++] = '\n';
    }
    strcpy(users + len, "\n");
    config->users = users;
    *known_len = len;
    return true;
}

/* Removes the first user from *users, and returns its words with the empty line that ends them. */
static struct slice user_take(struct slice *users)
{
    const uint8_t *end = memmem(users->data, users->len, "\n\n", 2);
    struct slice user = slice_from(users->data, end ? (size_t)(end - users->data) + 2 : users->len);
    *users = slice_from(users->data + user.len, users->len - user.len);
    return user;
}

static struct slice word_take(struct slice *user)
{
    const uint8_t *end = memchr(user->data, '\n', user->len);
    struct slice word = slice_from(user->data, end ? (size_t)(end - user->data) : user->len);
    size_t taken = word.len + (end != nullptr);
    *user = slice_from(user->data + taken, user->len - taken);
    return word;
}

/* ---- comparing ---- */

struct user_digest {
    XXH128_hash_t name, rules;
    bool is_implied; /* the default user, with the rules that it has without a line */
};

static XXH128_hash_t digest_of(struct slice text)
{
    return XXH3_128bits(text.data, text.len);
}

static XXH128_hash_t name_digest(struct slice user)
{
    return digest_of(word_take(&user));
}

static bool is_implied(const struct config *config, const struct users_file_row *row)
{
    if (!slice_equal(row->name, slice_str(USERS_DEFAULT)))
        return false;
    struct rules *implied = users_default_rules(config->requirepass);
    bool same = strcmp(implied->text, row->rules->text) == 0;
    rules_free(implied);
    return same;
}

/* Invalid rules are digested as they are written. Returns false if memory is short. */
static bool digest_make(const struct config *config, struct slice user, struct user_digest *digest)
{
    char err[USERS_ERROR_SIZE];
    struct users_file file;
    char *words = strndup((const char *)user.data, user.len);
    bool valid = words && users_file_read_words(words, config_channels_open(config), &file, err);
    bool no_memory = !valid && errno == ENOMEM;
    free(words);
    *digest = (struct user_digest){.name = name_digest(user), .rules = digest_of(user)};
    if (!valid)
        return !no_memory;
    if (file.count > 0) {
        digest->rules = digest_of(slice_str(file.rows[0].rules->text));
        digest->is_implied = is_implied(config, &file.rows[0]);
    }
    users_file_free(&file);
    return true;
}

static int name_compare(const void *a, const void *b)
{
    const struct user_digest *one = a, *other = b;
    return XXH128_cmp(&one->name, &other->name);
}

bool user_digests_make(const struct config *config, struct user_digests *digests)
{
    struct text all = {};
    size_t count = 0;
    large_text_grow(&all, 0);
    struct slice users = slice_str(config->users);
    for (; users.len > 0 && count <= USERS_MAX && !all.failed; count++) {
        struct user_digest digest;
        all.failed = !digest_make(config, user_take(&users), &digest);
        large_text_append(&all, slice_from((const uint8_t *)&digest, sizeof(digest)));
    }
    struct user_digest *sorted = (void *)all.data;
    *digests = (struct user_digests){.sorted = sorted, .loads = count <= USERS_MAX};
    if (all.failed)
        return false;
    qsort(sorted, count, sizeof(*sorted), name_compare);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 < count && name_compare(&sorted[i], &sorted[i + 1]) == 0)
            digests->loads = false;
        if (!sorted[i].is_implied)
            sorted[digests->count++] = sorted[i];
    }
    return true;
}

static bool digest_equal(const struct user_digest *a, const struct user_digest *b)
{
    return a && b && XXH128_isEqual(a->name, b->name) && XXH128_isEqual(a->rules, b->rules);
}

bool user_digests_equal(const struct user_digests *a, const struct user_digests *b)
{
    bool equal = a->loads == b->loads && a->count == b->count;
    for (size_t i = 0; equal && i < a->count; i++)
        equal = digest_equal(&a->sorted[i], &b->sorted[i]);
    return equal;
}

/* ---- writing ---- */

static const struct user_digest *digest_find(const struct user_digests *digests, struct slice user)
{
    const struct user_digest wanted = {.name = name_digest(user)};
    return bsearch(&wanted, digests->sorted, digests->count, sizeof(wanted), name_compare);
}

static int line_write(struct slice user, struct text *text)
{
    size_t start = text->len;
    large_text_append(text, slice_str("user"));
    for (struct slice word; (word = word_take(&user)).len > 0;) {
        char *printed = config_word_print(word);
        large_text_append(text, slice_str(" "));
        large_text_append(text, slice_str(printed));
        free(printed);
    }
    if (text->len - start > CONFIG_LINE_MAX)
        return E2BIG;
    large_text_append(text, slice_str("\n"));
    if (text->failed)
        return ENOMEM;
    return text->len > CONFIG_FILE_MAX ? EFBIG : 0;
}

int config_users_write(const struct config *config, const struct user_digests *own,
                       const struct user_digests *present, struct text *text)
{
    int error = 0;
    for (struct slice users = slice_str(config->users); users.len > 0 && error == 0;) {
        struct slice user = user_take(&users);
        if (!digest_equal(digest_find(own, user), digest_find(present, user)))
            error = line_write(user, text);
    }
    return error;
}
