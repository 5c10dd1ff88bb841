#include "slot_moves.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "numbers.h"
#include "reserve.h"

void hash_slot_set_add(struct hash_slot_set *set, unsigned first, unsigned last)
{
    for (unsigned slot = first; slot <= last; slot++)
        set->words[slot / 64] |= UINT64_C(1) << (slot % 64);
}

/* Returns the first slot from there on that is in the set, or that is not; otherwise SLOTS. */
static unsigned slot_find(const struct hash_slot_set *set, unsigned slot, bool member)
{
    for (; slot < SLOTS; slot = (slot | 63) + 1) {
        uint64_t bits = (member ? set->words[slot / 64] : ~set->words[slot / 64]) >> slot % 64;
        if (bits != 0)
            return slot + (unsigned)__builtin_ctzll(bits);
    }
    return SLOTS;
}

bool hash_slot_set_next_range(const struct hash_slot_set *set, unsigned *first, unsigned *last)
{
    *first = slot_find(set, *first, true);
    *last = slot_find(set, *first, false) - 1;
    return *first < SLOTS;
}

unsigned hash_slot_set_ranges(const struct hash_slot_set *set)
{
    unsigned count = 0;
    for (unsigned first = 0, last; hash_slot_set_next_range(set, &first, &last); first = last + 1)
        count++;
    return count;
}

bool slot_number_parse(struct slice word, unsigned *slot)
{
    int64_t number;
    if (!parse_i64(word, &number) || number < 0 || number >= SLOTS)
        return false;
    *slot = (unsigned)number;
    return true;
}

/* ---- lists ---- */

static struct slot_move *move_new(size_t len)
{
    struct slot_move *move = calloc(1, sizeof(*move) + len);
    if (move)
        move->len = len;
    return move;
}

static void unlink_at(struct slot_move **at)
{
    struct slot_move *move = *at;
    *at = move->next;
    free(move);
}

void slot_move_list_free(struct slot_move *list)
{
    while (list)
        unlink_at(&list);
}

/* Removes the slots from all migrations, or only from those that have ended. Frees migrations that
 * have no slots left. */
static void list_subtract(struct slot_move **at, const struct hash_slot_set *slots, bool only_ended)
{
    while (*at) {
        struct slot_move *move = *at;
        bool applies = !only_ended || move->state == SLOT_MOVE_UNTRIMMED;
        uint64_t left = 0;
        for (size_t i = 0; i < count_of(slots->words); i++)
            left |= move->slots.words[i] &= applies ? ~slots->words[i] : UINT64_MAX;
        if (left)
            at = &move->next;
        else
            unlink_at(at);
    }
}

bool slot_move_list_import(struct slot_move **list, struct slice name)
{
    struct slot_move *move = move_new(name.len);
    if (!move)
        return false;
    if (name.len > 0)
        memcpy(move->text, name.data, name.len);
    move->state = SLOT_MOVE_IMPORTING;
    move->next = *list;
    *list = move;
    return true;
}

/* Removes the text up to the separator, or all of it, from *rest and returns it. */
static struct slice part_take(struct slice *rest, char separator)
{
    const uint8_t *end = rest->len > 0 ? memchr(rest->data, separator, rest->len) : NULL;
    struct slice part = slice_from(rest->data, end ? (size_t)(end - rest->data) : rest->len);
    *rest = end ? slice_from(end + 1, rest->len - part.len - 1) : slice_from(NULL, 0);
    return part;
}

/* Parses "3300-3301 5000-5001". */
static bool ranges_parse(struct slice text, struct hash_slot_set *slots)
{
    do {
        struct slice range = part_take(&text, ' ');
        unsigned first, last;
        if (!slot_number_parse(part_take(&range, '-'), &first) || !slot_number_parse(range, &last))
            return false;
        hash_slot_set_add(slots, first, last);
    } while (text.len > 0);
    return true;
}

char *slot_move_aux(const struct slot_move *move)
{
    size_t len = move->len;
    char *text = must_malloc(len + 1 + hash_slot_set_ranges(&move->slots) * sizeof("16383-16383"));
    memcpy(text, move->text, len);
    text[len] = '\0';
    for (unsigned first = 0, last; hash_slot_set_next_range(&move->slots, &first, &last);
         first = last + 1)
        len += (size_t)sprintf(text + len, "%c%u-%u", len == move->len ? ':' : ' ', first, last);
    return text;
}

bool slot_move_list_aux(struct slot_move **list, struct slice text)
{
    struct hash_slot_set slots = {0};
    struct slice name = part_take(&text, ':');
    if (!ranges_parse(text, &slots))
        return true;
    list_subtract(list, &slots, false);
    if (!slot_move_list_import(list, name))
        return false;
    (*list)->slots = slots;
    return true;
}

/* Returns a migration whose text is the task with its state replaced by "failed". */
static struct slot_move *task_new(struct slice task, struct slice state)
{
    const struct slice failed = slice_str("failed");
    size_t before = (size_t)(state.data - task.data), after = task.len - before - state.len;
    struct slot_move *move = move_new(before + failed.len + after);
    if (!move)
        return NULL;
    move->of_redis = true;
    memcpy(move->text, task.data, before);
    memcpy(move->text + before, failed.data, failed.len);
    memcpy(move->text + before + failed.len, state.data + state.len, after);
    return move;
}

bool slot_move_list_task(struct slot_move **list, struct slice task)
{
    struct hash_slot_set slots = {0};
    struct slice rest = task;
    for (unsigned ids = 0; ids < 3; ids++)
        part_take(&rest, ':');
    bool imports = slice_equal_word(part_take(&rest, ':'), "import");
    struct slice state = part_take(&rest, ':');
    if (!ranges_parse(rest, &slots))
        return true;
    bool completed = slice_equal_word(state, "completed");
    bool ended =
        completed || slice_equal_word(state, "failed") || slice_equal_word(state, "canceled");
    list_subtract(list, &slots, false);
    if (ended && completed == imports)
        return true; /* the primary serves the slots */
    struct slot_move *move = task_new(task, state);
    if (!move)
        return false;
    move->state = ended ? SLOT_MOVE_UNTRIMMED : imports ? SLOT_MOVE_IMPORTING : SLOT_MOVE_EXPORTING;
    move->slots = slots;
    move->next = *list;
    *list = move;
    return true;
}

/* ---- the node's list ---- */

static void unlock(struct slot_moves *m)
{
    atomic_store_explicit(&m->any, m->list != NULL, memory_order_relaxed);
    pthread_mutex_unlock(&m->lock);
}

void slot_moves_init(struct slot_moves *m)
{
    pthread_mutex_init(&m->lock, NULL);
    m->list = NULL;
    atomic_init(&m->any, false);
}

void slot_moves_fini(struct slot_moves *m)
{
    slot_move_list_free(m->list);
    pthread_mutex_destroy(&m->lock);
}

static struct slot_move *exchange(struct slot_moves *m, struct slot_move *list)
{
    pthread_mutex_lock(&m->lock);
    struct slot_move *old = m->list;
    m->list = list;
    unlock(m);
    return old;
}

void slot_moves_replace(struct slot_moves *m, struct slot_move *list)
{
    slot_move_list_free(exchange(m, list));
}

struct slot_move *slot_moves_take_tasks(struct slot_moves *m)
{
    struct slot_move *tasks = NULL;
    pthread_mutex_lock(&m->lock);
    for (struct slot_move **at = &m->list, **end = &tasks; *at;) {
        struct slot_move *move = *at;
        if (!move->of_redis) {
            at = &move->next;
            continue;
        }
        *at = move->next;
        move->next = NULL;
        *end = move;
        end = &move->next;
    }
    unlock(m);
    return tasks;
}

void slot_moves_each_import(struct slot_moves *m, void (*each)(void *arg, const struct slot_move *),
                            void *arg)
{
    pthread_mutex_lock(&m->lock);
    for (const struct slot_move *move = m->list; move; move = move->next)
        if (!move->of_redis)
            each(arg, move);
    unlock(m);
}

/* Returns the link that points to the migration with this name, or the end of the list. */
static struct slot_move **find(struct slot_moves *m, struct slice name)
{
    struct slot_move **at = &m->list;
    while (*at && !slice_equal(slice_from((*at)->text, (*at)->len), name))
        at = &(*at)->next;
    return at;
}

static bool move_overlaps(const struct slot_move *move, const struct hash_slot_set *slots)
{
    uint64_t common = 0;
    for (size_t i = 0; i < count_of(slots->words); i++)
        common |= move->slots.words[i] & slots->words[i];
    return common != 0;
}

static bool list_overlaps(const struct slot_move *move, const struct hash_slot_set *slots)
{
    while (move && !move_overlaps(move, slots))
        move = move->next;
    return move != NULL;
}

bool slot_moves_reserve(struct slot_moves *m, struct slice name, const struct hash_slot_set *slots)
{
    pthread_mutex_lock(&m->lock);
    bool added =
        !*find(m, name) && !list_overlaps(m->list, slots) && slot_move_list_import(&m->list, name);
    if (added) {
        m->list->slots = *slots;
        m->list->owned = true;
    }
    unlock(m);
    return added;
}

bool slot_moves_adopt(struct slot_moves *m, const struct hash_slot_set *except, char *name,
                      size_t name_size, struct hash_slot_set *slots)
{
    pthread_mutex_lock(&m->lock);
    struct slot_move *move = m->list;
    while (move && (move->of_redis || move->owned || move_overlaps(move, except)))
        move = move->next;
    if (move) {
        /* The name came from outside. Shortening it lets the owner find it as a C string. */
        move->len = strnlen((char *)move->text, move->len < name_size ? move->len : name_size - 1);
        memcpy(name, move->text, move->len);
        name[move->len] = '\0';
        *slots = move->slots;
        move->owned = move->flushed = true;
    }
    unlock(m);
    return move != NULL;
}

void slot_moves_release(struct slot_moves *m, struct slice name)
{
    pthread_mutex_lock(&m->lock);
    struct slot_move *move = *find(m, name);
    if (move)
        move->owned = false;
    unlock(m);
}

bool slot_moves_intact(struct slot_moves *m, struct slice name)
{
    pthread_mutex_lock(&m->lock);
    const struct slot_move *move = *find(m, name);
    bool intact = move && move->owned && !move->flushed;
    unlock(m);
    return intact;
}

void slot_moves_flushed(struct slot_moves *m, unsigned slot)
{
    if (!slot_moves_any(m))
        return;
    pthread_mutex_lock(&m->lock);
    for (struct slot_move *move = m->list; move; move = move->next)
        move->flushed |= slot == SLOTS || hash_slot_set_has(&move->slots, slot);
    unlock(m);
}

bool slot_moves_import(struct slot_moves *m, struct slice name, const struct hash_slot_set *slots)
{
    pthread_mutex_lock(&m->lock);
    list_subtract(&m->list, slots, false);
    bool added = slot_move_list_import(&m->list, name);
    if (added)
        m->list->slots = *slots;
    unlock(m);
    return added;
}

void slot_moves_finish(struct slot_moves *m, struct slice name)
{
    pthread_mutex_lock(&m->lock);
    struct slot_move **at = find(m, name);
    if (*at)
        unlink_at(at);
    unlock(m);
}

bool slot_moves_task(struct slot_moves *m, struct slice task)
{
    pthread_mutex_lock(&m->lock);
    bool done = slot_move_list_task(&m->list, task);
    unlock(m);
    return done;
}

void slot_moves_trimmed(struct slot_moves *m, const struct hash_slot_set *slots)
{
    if (!slot_moves_any(m))
        return;
    pthread_mutex_lock(&m->lock);
    list_subtract(&m->list, slots, true);
    unlock(m);
}

void slot_moves_written(struct slot_moves *m, unsigned slot)
{
    if (!slot_moves_any(m))
        return;
    pthread_mutex_lock(&m->lock);
    for (struct slot_move *move = m->list; move; move = move->next)
        if (move->state == SLOT_MOVE_UNTRIMMED)
            move->slots.words[slot / 64] &= ~(UINT64_C(1) << (slot % 64));
    unlock(m);
}

bool slot_moves_hide(struct slot_moves *m, unsigned slot)
{
    bool hidden = false;
    if (!slot_moves_any(m))
        return false;
    pthread_mutex_lock(&m->lock);
    for (const struct slot_move *move = m->list; move && !hidden; move = move->next)
        hidden = move->state == SLOT_MOVE_IMPORTING && hash_slot_set_has(&move->slots, slot);
    unlock(m);
    return hidden;
}
