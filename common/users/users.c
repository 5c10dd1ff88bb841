#include "users.h"
#include <stdlib.h>
#include "check.h"
#include "reserve.h"
#include "retired.h"
#include "rules_private.h"
#include "text.h"
#include "users_private.h"

_Atomic(uint32_t) users_version;
/* The table before the first publication: the default user is unrestricted. It has no selectors, so
 * its text is a constant. */
static const struct rules first_rules = {
    .enabled = true,
    .any_password = true,
    .everything = true,
    .text = (char *)(uintptr_t)"on nopass sanitize-payload ~* &* +@all",
};
static uint32_t first_names[1];
static struct users first = {
    .row_count = 1,
    .count = 1,
    .by_name = first_names,
    .rows = {{.name = {(const uint8_t *)USERS_DEFAULT, sizeof(USERS_DEFAULT) - 1},
              .rules = &first_rules}},
};
static _Atomic(struct users *) published = &first;
static struct retirement retirement; /* w: the writer */
static uint32_t last_version;

const struct users *users_get(void)
{
    return atomic_load_explicit(&published, memory_order_acquire);
}

/* ---- names ---- */

/* Returns the position of name in by_name, or the position at which to insert it. */
static uint32_t name_place(const struct users *users, struct slice name, bool *found)
{
    uint32_t low = 0, high = users->count;
    *found = false;
    while (low < high && !*found) {
        uint32_t middle = low + (high - low) / 2;
        int order = slice_compare(users->rows[users->by_name[middle]].name, name);
        *found = order == 0;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return high;
}

const struct users_row *users_find(const struct users *users, struct slice name)
{
    bool found;
    uint32_t place = name_place(users, name, &found);
    return found ? &users->rows[users->by_name[place]] : NULL;
}

const struct users_row *users_authenticate(const struct users *users, struct slice name,
                                           struct slice password)
{
    const struct users_row *row = users_find(users, name);
    if (row && row->rules->enabled && row->rules->any_password)
        return row;
    if (password.len > PASSWORD_BYTES_MAX)
        return NULL;
    struct password_hash hash = password_hash_of(password);
    bool matches = false;
    for (uint32_t i = 0; row && i < row->rules->password_count; i++)
        matches |= password_hash_equal(&row->rules->passwords[i], &hash);
    return matches && row->rules->enabled ? row : NULL;
}

/* ---- freeing replaced tables ---- */

static void users_drop(struct users *users)
{
    free(users->by_name);
    free(users);
}

/* A replaced table, with the rules and names that its successor does not share. */
struct leftovers {
    struct users *users;
    uint32_t rules_count, name_count;
    const struct rules **rules;
    const uint8_t **names;
};

static struct leftovers *leftovers_new(struct users *users, const struct users *successor)
{
    struct leftovers *left = must_malloc(sizeof(*left));
    *left = (struct leftovers){.users = users,
                               .rules = must_malloc(users->row_count * sizeof(*left->rules)),
                               .names = must_malloc(users->row_count * sizeof(*left->names))};
    for (uint32_t i = 0; i < users->row_count; i++) {
        const struct users_row *row = &users->rows[i], none = {0};
        const struct users_row *next =
            successor && i < successor->row_count ? &successor->rows[i] : &none;
        if (row->rules && row->rules != next->rules)
            left->rules[left->rules_count++] = row->rules;
        if (row->rules && row->name.data != next->name.data)
            left->names[left->name_count++] = row->name.data;
    }
    return left;
}

static void leftovers_free(void *leftovers)
{
    struct leftovers *left = leftovers;
    for (uint32_t i = 0; i < left->rules_count; i++)
        rules_free((struct rules *)(uintptr_t)left->rules[i]);
    for (uint32_t i = 0; i < left->name_count; i++)
        free((void *)(uintptr_t)left->names[i]);
    free(left->rules);
    free(left->names);
    users_drop(left->users);
    free(left);
}

/* ---- the writer ---- */

bool users_memory_suffices(size_t rules_bytes, uint32_t rows)
{
    /* The worst case is a list of empty selectors. */
    constexpr size_t COMPILED_BYTES_PER_BYTE = 256;
    /* A table that doubles, and the leftovers of the old one. */
    constexpr size_t BYTES_PER_ROW = 4 * sizeof(struct users_row);
    return reserve_can_map(COMPILED_BYTES_PER_BYTE * rules_bytes + BYTES_PER_ROW * rows +
                           RESERVE_LAST_HEADROOM / 2);
}

/* Makes password the only password. An empty one means nopass. */
static void password_only(struct rules *rules, struct slice password)
{
    rules_drop_passwords(rules);
    rules->any_password = password.len == 0;
    if (password.len > 0) {
        struct password_hash hash = password_hash_of(password);
        rules_add_password(rules, &hash);
    }
    rules_compile(rules);
}

struct rules *users_default_rules(struct slice password)
{
    static const char *const words[] = {"on", "nopass", "~*", "&*", "+@all"};
    struct slice rules_words[count_of(words)];
    struct rules_place place;
    struct rules *rules = rules_edit(NULL, false);
    for (size_t i = 0; i < count_of(words); i++)
        rules_words[i] = slice_str(words[i]);
    CHECK(rules_set(rules, rules_words, count_of(words), &place) == RULES_OK);
    password_only(rules, password);
    return rules;
}

static struct users *users_copy(const struct users *from, uint32_t rows)
{
    struct users *users = must_calloc(1, sizeof(*users) + rows * sizeof(users->rows[0]));
    users->row_count = rows;
    users->by_name = must_malloc(rows * sizeof(*users->by_name));
    if (!from)
        return users;
    users->count = from->count;
    memcpy(users->rows, from->rows, from->row_count * sizeof(from->rows[0]));
    memcpy(users->by_name, from->by_name, from->count * sizeof(*from->by_name));
    return users;
}

struct users *users_draft(void)
{
    const struct users *now = users_get();
    if (now != &first)
        return users_copy(now, now->row_count);
    struct users *draft = users_copy(NULL, 1);
    users_set(&draft, slice_str(USERS_DEFAULT), users_default_rules(slice_from(NULL, 0)));
    return draft;
}

/* Returns a free row, growing the draft if necessary, or USERS_MAX if the table is full. */
static uint32_t row_take(struct users **draft)
{
    uint32_t row = (*draft)->count; /* the first free row, unless a user was deleted */
    if (row < (*draft)->row_count && (*draft)->rows[row].rules)
        row = 0;
    while (row < (*draft)->row_count && (*draft)->rows[row].rules)
        row++;
    if (row < (*draft)->row_count || row == USERS_MAX)
        return row;
    uint32_t rows = 2 * (*draft)->row_count < USERS_MAX ? 2 * (*draft)->row_count : USERS_MAX;
    struct users *larger = users_copy(*draft, rows);
    users_drop(*draft);
    *draft = larger;
    return row;
}

static void row_fill(struct users *draft, uint32_t index, struct slice name, struct rules *rules)
{
    rules->quota = quota_for(&rules->limits, NULL);
    char *copy = text_copy(name.data, name.len);
    draft->rows[index] = (struct users_row){
        .name = slice_from(copy, name.len), .since = index ? last_version + 1 : 0, .rules = rules};
}

bool users_set(struct users **draft, struct slice name, struct rules *rules)
{
    bool found;
    uint32_t place = name_place(*draft, name, &found);
    if (found) {
        struct users_row *row = &(*draft)->rows[(*draft)->by_name[place]];
        const struct users *now = users_get();
        uint32_t index = users_row_index(*draft, row);
        rules->quota = quota_for(&rules->limits, row->rules->quota);
        rules->keys_version = row->rules->keys_version + !rules_have_same_keys(rules, row->rules);
        if (index >= now->row_count || now->rows[index].rules != row->rules)
            rules_free((struct rules *)(uintptr_t)row->rules); /* never published */
        row->rules = rules;
        return true;
    }
    uint32_t index = row_take(draft);
    if (index == USERS_MAX) {
        rules_free(rules);
        return false;
    }
    struct users *users = *draft;
    row_fill(users, index, name, rules);
    memmove(&users->by_name[place + 1], &users->by_name[place],
            (users->count - place) * sizeof(*users->by_name));
    users->by_name[place] = index;
    users->count++;
    return true;
}

bool users_delete(struct users *draft, struct slice name)
{
    bool found;
    uint32_t place = name_place(draft, name, &found);
    if (!found)
        return false;
    uint32_t index = draft->by_name[place];
    CHECK(index != 0);
    draft->rows[index] = (struct users_row){0};
    draft->count--;
    memmove(&draft->by_name[place], &draft->by_name[place + 1],
            (draft->count - place) * sizeof(*draft->by_name));
    return true;
}

/* Deletes the users that file lacks, except the default user. */
static void absent_delete(struct users *draft, const struct users_file *file)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < draft->count; i++) {
        uint32_t index = draft->by_name[i];
        if (index == 0 || users_file_has(file, draft->rows[index].name))
            draft->by_name[kept++] = index;
        else
            draft->rows[index] = (struct users_row){0};
    }
    draft->count = kept;
}

static int index_compare(const void *a, const void *b, void *draft)
{
    const struct users_row *rows = ((const struct users *)draft)->rows;
    return slice_compare(rows[*(const uint32_t *)a].name, rows[*(const uint32_t *)b].name);
}

struct users *users_draft_of(struct users_file *file)
{
    struct users *old = users_draft();
    uint32_t rows = file->count + !users_file_has(file, slice_str(USERS_DEFAULT));
    struct users *draft = users_copy(old, rows > old->row_count ? rows : old->row_count);
    users_drop(old);
    absent_delete(draft, file);
    uint32_t count = draft->count, free_row = 0;
    for (struct users_file_row *row = file->rows; row != file->rows + file->count; row++) {
        if (users_find(draft, row->name)) {
            users_set(&draft, row->name, row->rules);
        } else {
            while (draft->rows[free_row].rules)
                free_row++;
            row_fill(draft, free_row, row->name, row->rules);
            draft->by_name[count++] = free_row; /* users_find() does not see it yet */
        }
        row->rules = NULL;
    }
    draft->count = count;
    qsort_r(draft->by_name, count, sizeof(*draft->by_name), index_compare, draft);
    return draft;
}

/* The version is stored after the table, with release ordering, so a reader that acquires the new
 * version also sees the new table. */
void users_publish(struct users *draft)
{
    CHECK(last_version + 1 < USERS_LIMITED);
    draft->version = ++last_version;
    struct users *before = atomic_exchange_explicit(&published, draft, memory_order_acq_rel);
    atomic_store_explicit(&users_version, draft->version, memory_order_release);
    if (before != &first)
        retire(&retirement, leftovers_new(before, draft), leftovers_free);
}

void users_discard(struct users *draft)
{
    leftovers_free(leftovers_new(draft, users_get()));
}

void users_set_default_password(struct slice password)
{
    struct users *draft = users_draft();
    struct rules *rules = rules_edit(draft->rows[0].rules, false);
    password_only(rules, password);
    users_set(&draft, slice_str(USERS_DEFAULT), rules);
    users_publish(draft);
}

void users_unpublish(void)
{
    struct users *last = atomic_exchange_explicit(&published, &first, memory_order_acq_rel);
    atomic_store_explicit(&users_version, 0, memory_order_release);
    retirement_end(&retirement);
    if (last != &first)
        leftovers_free(leftovers_new(last, NULL));
}
