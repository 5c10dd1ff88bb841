#include "in_place.h"
#include "bigstr_tree.h"
#include "cut.h"
#include "ks_access.h"
#include "ks_memory.h"
#include "mover.h"
#include "threshold.h"

/* From here on, the length of a string takes two bytes of its entry. */
#define TWO_BYTE_LEN_MIN 128
/* Bounds the time for which an edit holds the slot lock. */
#define ACQUIRED_CHUNKS_MAX THRESHOLD(STEPS, 32, 2)

static bool is_editable(const struct ks *ks, const struct entry *e)
{
    uint32_t head = entry_head(e);
    if (!head_is_inline(head))
        return entry_is_open(e);
    return ks->p->alone && head_enc(head) == ENC_RAW;
}

bool ks_is_editable(struct ks *ks, const struct key *key)
{
    struct place place;
    if (ks->p->alone)
        return true;
    uint64_t root = slot_root_at(ks->shared, key->slot, ks_epoch(ks->shared));
    if (root == 0)
        return false;
    place.head = index_locate(root, key->hash, &place.depth);
    const struct entry *e = bucket_find(&place, key->hash, key->name);
    return e && is_editable(ks, e);
}

bool ks_edit_begin(struct ks *ks, const struct key *key, struct ks_edit *edit)
{
    if (cut_lives(ks->shared))
        ks_cut_keep(ks, key);
    struct entry *e = ks_find_open(ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (!e || !is_editable(ks, e))
        return false;
    size_t len = entry_string_len(e);
    *edit = (struct ks_edit){.ks = ks, .len = len, .big = entry_big(e), .entry = e, .zeroed = len};
    if (!edit->big)
        edit->bytes = e->rest + (entry_split(e).value - e->rest);
    return true;
}

void ks_edit_touch(struct ks_edit *edit)
{
    entry_touch(edit->ks, edit->entry);
}

bool ks_edit_integer(struct ks *ks, const struct key *key, struct entry *e, struct slice digits)
{
    if (!ks->p->alone || ks->p->held != key->slot || cut_lives(ks->shared))
        return false;
    struct entry_parts parts = entry_split(e);
    if (!head_is_inline(parts.head) || head_enc(parts.head) != ENC_INT ||
        parts.value_len != digits.len)
        return false;
    section_change(ks, key->slot);
    bytes_copy(e->rest + (parts.value - e->rest), digits.data, digits.len);
    entry_modified(ks, e);
    watch_touch(ks, key, WATCH_CHANGED);
    return true;
}

/* Gives b its own chunk at base, with at least end bytes. The chunk fills its size class, so that
 * the next appends find room. Returns false when out of memory. */
static bool chunk_acquire(struct ks *ks, struct bigstr *b, size_t base, size_t end)
{
    size_t room = ks_mem_usable(sizeof(struct chunk) + end) - sizeof(struct chunk);
    size_t last = base + (room < BIGSTR_CHUNK ? room : BIGSTR_CHUNK) - 1;
    size_t len = b->len, mem_bytes = b->mem_bytes;
    uint8_t byte = last < len ? bigstr_peek(b, last).data[0] : 0;
    bool shared = chunk_find(b, base, true) != chunk_find(b, base, false);
    bool done = bigstr_write_own(b, last, slice_from(&byte, 1));
    int64_t delta = (int64_t)b->mem_bytes - (int64_t)mem_bytes;
    b->len = len;
    ks_used_add(ks, delta);
    ks->p->retire.due += shared ? PATH_FREE_COST : 0;
    if (likely_false(s3fifo_is_on(ks->shared)))
        s3fifo_resized(ks, delta);
    return done;
}

static uint8_t *chunk_span(struct ks_edit *edit, size_t offset, size_t len)
{
    struct bigstr *b = edit->big;
    size_t at = offset % BIGSTR_CHUNK;
    if (len > BIGSTR_CHUNK - at)
        return NULL;
    struct part *chunk = chunk_find(b, offset, true);
    if (likely_false(!chunk || chunk_len(chunk) < at + len)) {
        if (++edit->acquired > ACQUIRED_CHUNKS_MAX ||
            !chunk_acquire(edit->ks, b, offset - at, at + len))
            return NULL;
        chunk = chunk_find(b, offset, true);
    }
    return chunk_data(chunk) + at;
}

/* The entry may grow within its size class, which keeps the accounted memory the same. */
static uint8_t *entry_span(struct ks_edit *edit, size_t offset, size_t len)
{
    size_t end = offset + len, head = (size_t)(edit->bytes - (uint8_t *)edit->entry);
    if (end > edit->zeroed) {
        bool widens_len = edit->len < TWO_BYTE_LEN_MIN && end >= TWO_BYTE_LEN_MIN;
        if (end > ENTRY_EMBED_MAX || widens_len || head + end > ks_mem_usable(head + edit->len) ||
            head + end > mover_block_bytes(edit->entry))
            return NULL;
        memset(edit->bytes + edit->zeroed, 0, end - edit->zeroed);
        edit->zeroed = end;
    }
    return edit->bytes + offset;
}

static uint8_t *span_find(struct ks_edit *edit, size_t offset, size_t len)
{
    return edit->big ? chunk_span(edit, offset, len) : entry_span(edit, offset, len);
}

uint8_t *ks_edit_span(struct ks_edit *edit, size_t offset, size_t len)
{
    uint8_t *span = span_find(edit, offset, len);
    if (likely_false(edit->save) && span && !edit->save(edit->big, offset, slice_from(span, len)))
        return NULL;
    return span;
}

/* Returns how many of len bytes at offset are in the first chunk. */
static size_t span_len(size_t offset, size_t len)
{
    size_t rest = BIGSTR_CHUNK - offset % BIGSTR_CHUNK;
    return len < rest ? len : rest;
}

bool ks_edit_reserve(struct ks_edit *edit, size_t offset, size_t len)
{
    for (size_t done = 0, step; done < len; done += step) {
        step = span_len(offset + done, len - done);
        const uint8_t *span = ks_edit_span(edit, offset + done, step);
        if (!span)
            return false;
        __builtin_prefetch(span, 1);
    }
    return true;
}

void ks_edit_write(struct ks_edit *edit, size_t offset, struct slice data)
{
    for (size_t done = 0, step; done < data.len; done += step) {
        step = span_len(offset + done, data.len - done);
        uint8_t *span = span_find(edit, offset + done, step);
        CHECK(span);
        bytes_copy(span, data.data + done, step);
    }
}

void ks_edit_extend(struct ks_edit *edit, size_t len)
{
    if (len <= edit->len)
        return;
    edit->len = len;
    if (edit->big) {
        edit->big->len = len;
        return;
    }
    uint32_t key_len;
    uint8_t *rest = edit->entry->rest, *at = rest + (entry_varint(rest, &key_len) - rest);
    if (len < TWO_BYTE_LEN_MIN) {
        at[0] = (uint8_t)len;
        return;
    }
    at[0] = (uint8_t)(len | 128);
    at[1] = (uint8_t)(len >> 7);
}

void ks_edit_end(struct ks_edit *edit, const struct key *key)
{
    if (edit->big)
        edit->big->reads = 0;
    section_change(edit->ks, key->slot);
    entry_modified(edit->ks, edit->entry);
    watch_touch(edit->ks, key, WATCH_CHANGED);
}
