#include "site_slots.h"
#include <inttypes.h>
#include <stdlib.h>
#include "numbers.h"

#define RECORD_WORDS 12 /* after the prefix */

struct shared_position {
    struct site_position position;
    unsigned users;
};

struct site_slot {
    struct shared_position *shared; /* NULL: SITE_SLOT_NONE, with nothing known about its keys */
    struct shared_position *move;   /* the last one, which outlasts later positions; NULL: none */
    _Atomic(int64_t) time_ms;
};

/* ---- text ---- */

/* Returns the first slot from `slot` on whose bit has that value, or SLOTS. */
static unsigned bit_next(const uint64_t slots[SLOTS / 64], unsigned slot, bool value)
{
    for (; slot < SLOTS; slot = (slot | 63) + 1) {
        uint64_t word = (value ? slots[slot / 64] : ~slots[slot / 64]) >> slot % 64;
        if (word != 0)
            return slot + (unsigned)__builtin_ctzll(word);
    }
    return SLOTS;
}

void site_ranges_print(struct text *to, const uint64_t slots[SLOTS / 64])
{
    size_t before = to->len;
    for (unsigned first, end = 0; (first = bit_next(slots, end, true)) < SLOTS;) {
        end = bit_next(slots, first, false);
        text_printf(to, "%s%u-%u", to->len > before ? "," : "", first, end - 1);
    }
    if (to->len == before)
        text_append(to, "-", 1);
}

/* Removes the text up to the separator, or all of it, and returns that part. */
static struct slice part_take(struct slice *text, char separator)
{
    const uint8_t *end = text->len > 0 ? memchr(text->data, separator, text->len) : NULL;
    struct slice part = slice_from(text->data, end ? (size_t)(end - text->data) : text->len);
    *text = end ? slice_from(end + 1, text->len - part.len - 1) : slice_str("");
    return part;
}

bool site_ranges_parse(struct slice text, uint64_t slots[SLOTS / 64])
{
    uint64_t first, last, least = 0;
    memset(slots, 0, SLOTS / 8);
    if (slice_equal(text, slice_str("-")))
        return true;
    do {
        if (!parse_u64(part_take(&text, '-'), &first) || !parse_u64(part_take(&text, ','), &last) ||
            first < least || first > last || last >= SLOTS)
            return false;
        for (least = last + 1; first <= last; first = (first | 63) + 1)
            slots[first / 64] |= UINT64_MAX >> (last - first < 63 ? 63 - (last - first) : 0)
                                                   << first % 64;
    } while (text.len > 0);
    return true;
}

bool site_offset_parse(const struct slice words[3], struct site_offset *offset)
{
    uint64_t database;
    *offset = (struct site_offset){0};
    if (words[0].len == REPL_ID_SIZE)
        memcpy(offset->id, words[0].data, REPL_ID_SIZE);
    if (!parse_u64(words[1], &offset->offset) || !parse_u64(words[2], &database) ||
        database > UINT16_MAX)
        return false;
    offset->database = (uint16_t)database;
    return strspn(offset->id, "0123456789abcdef") == REPL_ID_SIZE ||
           slice_equal(words[0], slice_str("-"));
}

static void offset_print(struct text *to, const struct site_offset *o)
{
    text_printf(to, "%s %" PRIu64 " %u ", o->id[0] ? o->id : "-", o->offset, o->database);
}

void site_record_print(struct text *to, const struct site_position *p,
                       const uint64_t slots[SLOTS / 64])
{
    text_printf(to, SITE_RECORD_PREFIX "%u %" PRIu64 " %" PRId64 " %" PRIu64 " %" PRIu64 " ",
                p->state, p->epoch, p->time_ms, p->final_generation, p->seal);
    offset_print(to, &p->source);
    offset_print(to, &p->local);
    site_ranges_print(to, slots);
}

bool site_record_parse(struct slice record, struct site_position *p, uint64_t slots[SLOTS / 64])
{
    struct slice words[RECORD_WORDS];
    uint64_t state;
    if (!slice_equal(part_take(&record, ' '), slice_str(SITE_SLOTS_AUX)))
        return false;
    for (unsigned i = 0; i < RECORD_WORDS; i++)
        words[i] = part_take(&record, ' ');
    if (!parse_u64(words[0], &state) || state > SITE_SLOT_SEALED)
        return false;
    p->state = (enum site_slot_state)state;
    return parse_u64(words[1], &p->epoch) && parse_i64(words[2], &p->time_ms) && p->time_ms >= 0 &&
           parse_u64(words[3], &p->final_generation) && parse_u64(words[4], &p->seal) &&
           site_offset_parse(&words[5], &p->source) && site_offset_parse(&words[8], &p->local) &&
           site_ranges_parse(words[11], slots);
}

void site_stamp_print(struct text *to, const struct site_stamp *stamp)
{
    text_printf(to, SITE_STAMP_WORD " ");
    offset_print(to, &stamp->at);
    text_printf(to, "%" PRId64, stamp->time_ms);
}

bool site_stamp_parse(struct slice text, struct site_stamp *stamp)
{
    struct slice words[3];
    if (!slice_equal(part_take(&text, ' '), slice_str(SITE_STAMP_WORD)))
        return false;
    for (unsigned i = 0; i < 3; i++)
        words[i] = part_take(&text, ' ');
    stamp->origin = SITE_STAMP_LOGGED;
    return site_offset_parse(words, &stamp->at) && parse_i64(text, &stamp->time_ms);
}

/* ---- the table ---- */

void site_stamp_set(struct site_slots *t, const struct site_stamp *stamp)
{
    pthread_mutex_lock(&t->lock);
    t->stamp = *stamp;
    pthread_mutex_unlock(&t->lock);
}

struct site_stamp site_stamp_get(struct site_slots *t)
{
    pthread_mutex_lock(&t->lock);
    struct site_stamp stamp = t->stamp;
    pthread_mutex_unlock(&t->lock);
    return stamp;
}

static struct site_slot *slots_of(const struct site_slots *t)
{
    return atomic_load_explicit(&t->slots, memory_order_acquire);
}

static int64_t readable_time_ms(const struct site_slots *t, const struct shared_position *s)
{
    if (!s || s->position.state == SITE_SLOT_NONE ||
        s->position.epoch != atomic_load_explicit(&t->epoch, memory_order_relaxed))
        return 0;
    return s->position.time_ms > 0 ? s->position.time_ms : 1;
}

static struct shared_position **record_of(struct site_slot *slot, bool is_move)
{
    return is_move ? &slot->move : &slot->shared;
}

static void record_replace(struct shared_position **record, struct shared_position *next)
{
    if (*record && --(*record)->users == 0)
        free(*record);
    *record = next;
}

void site_slots_put(struct site_slots *t, const struct site_position *position,
                    const uint64_t slots[SLOTS / 64])
{
    bool is_incomplete = position->state == SITE_SLOT_NONE;
    bool is_move = position->epoch == SITE_EPOCH_MOVE;
    struct shared_position *s = is_incomplete && position->epoch == 0 ? NULL : malloc(sizeof(*s));
    if (s)
        *s = (struct shared_position){.position = *position};
    if (s && is_incomplete) { /* it only says which history the slots' keys are from */
        s->position.final_generation = 0;
        s->position.local = (struct site_offset){0};
    }
    pthread_mutex_lock(&t->lock);
    if (s && !slots_of(t))
        atomic_store_explicit(&t->slots, calloc(SLOTS, sizeof(struct site_slot)),
                              memory_order_release);
    struct site_slot *all = slots_of(t);
    int64_t time_ms = readable_time_ms(t, s);
    unsigned users = 0;
    for (unsigned slot = 0; all && (slot = bit_next(slots, slot, true)) < SLOTS;) {
        for (unsigned end = bit_next(slots, slot, false); slot < end; slot++, users++) {
            record_replace(record_of(&all[slot], is_move), s);
            if (!is_move)
                atomic_store_explicit(&all[slot].time_ms, time_ms, memory_order_release);
        }
    }
    if (s && (s->users = users) == 0)
        free(s);
    pthread_mutex_unlock(&t->lock);
}

void site_slots_set_epoch(struct site_slots *t, uint64_t epoch)
{
    pthread_mutex_lock(&t->lock);
    struct site_slot *all = slots_of(t);
    bool changed = atomic_exchange_explicit(&t->epoch, epoch, memory_order_relaxed) != epoch;
    for (unsigned slot = 0; all && changed && slot < SLOTS; slot++)
        atomic_store_explicit(&all[slot].time_ms, readable_time_ms(t, all[slot].shared),
                              memory_order_release);
    pthread_mutex_unlock(&t->lock);
}

void site_slots_set_sealing(struct site_slots *t, uint64_t generation)
{
    atomic_store_explicit(&t->sealing, generation, memory_order_release);
}

int64_t site_slot_time_ms(const struct site_slots *t, unsigned slot)
{
    const struct site_slot *all = slots_of(t);
    return all ? atomic_load_explicit(&all[slot].time_ms, memory_order_acquire) : 0;
}

unsigned site_slots_get(struct site_slots *t, unsigned first, struct site_position *position)
{
    pthread_mutex_lock(&t->lock);
    const struct site_slot *all = slots_of(t);
    const struct shared_position *s = all ? all[first].shared : NULL;
    unsigned last = all ? first : SLOTS - 1;
    while (last + 1 < SLOTS && all[last + 1].shared == s)
        last++;
    *position = s ? s->position : (struct site_position){0};
    if (readable_time_ms(t, s) == 0)
        position->state = SITE_SLOT_NONE;
    pthread_mutex_unlock(&t->lock);
    return last;
}

static bool move_get(struct site_slots *t, unsigned slot, enum site_slot_state state,
                     struct site_position *move)
{
    const struct site_slot *all = slots_of(t);
    if (!all)
        return false;
    pthread_mutex_lock(&t->lock);
    const struct shared_position *s = all[slot].move;
    bool is_move = s != NULL && s->position.state == state;
    if (is_move)
        *move = s->position;
    pthread_mutex_unlock(&t->lock);
    return is_move;
}

bool site_slot_move_get(struct site_slots *t, unsigned slot, struct site_position *move)
{
    return move_get(t, slot, SITE_SLOT_NONE, move);
}

bool site_slot_reconciled_get(struct site_slots *t, unsigned slot, struct site_offset *mark)
{
    struct site_position record;
    if (!move_get(t, slot, SITE_SLOT_FOLLOWS, &record))
        return false;
    *mark = record.source;
    return true;
}

static void records_print(struct site_slot *all, bool are_moves, struct text *to)
{
    for (unsigned slot = 0; all && slot < SLOTS;) {
        const struct shared_position *s = *record_of(&all[slot], are_moves);
        uint64_t range[SLOTS / 64] = {0};
        for (; slot < SLOTS && *record_of(&all[slot], are_moves) == s; slot++)
            range[slot / 64] |= UINT64_C(1) << slot % 64;
        if (s) {
            site_record_print(to, &s->position, range);
            text_append(to, "\n", 1);
        }
    }
}

void site_slots_save(struct site_slots *t, struct text *to)
{
    pthread_mutex_lock(&t->lock);
    records_print(slots_of(t), true, to);
    records_print(slots_of(t), false, to);
    pthread_mutex_unlock(&t->lock);
}

static void moves_clear(struct site_slots *t)
{
    pthread_mutex_lock(&t->lock);
    struct site_slot *all = slots_of(t);
    for (unsigned slot = 0; all && slot < SLOTS; slot++)
        record_replace(&all[slot].move, NULL);
    pthread_mutex_unlock(&t->lock);
}

void site_slots_load(struct site_slots *t, struct slice lines)
{
    struct site_position position = {.state = SITE_SLOT_NONE};
    uint64_t slots[SLOTS / 64];
    memset(slots, 0xff, sizeof(slots));
    atomic_fetch_add_explicit(&t->loads, 1, memory_order_relaxed);
    site_stamp_set(t, &(struct site_stamp){0});
    site_slots_put(t, &position, slots);
    moves_clear(t);
    while (lines.len > 0)
        if (site_record_parse(part_take(&lines, '\n'), &position, slots))
            site_slots_put(t, &position, slots);
}

bool site_lines_have_position(struct slice lines)
{
    struct site_position position;
    uint64_t slots[SLOTS / 64];
    while (lines.len > 0)
        if (site_record_parse(part_take(&lines, '\n'), &position, slots) &&
            position.epoch != SITE_EPOCH_MOVE)
            return true;
    return false;
}

void site_slots_init(struct site_slots *t)
{
    *t = (struct site_slots){0};
    pthread_mutex_init(&t->lock, NULL);
}

void site_slots_fini(struct site_slots *t)
{
    site_slots_load(t, slice_str(""));
    free(slots_of(t));
    pthread_mutex_destroy(&t->lock);
}
