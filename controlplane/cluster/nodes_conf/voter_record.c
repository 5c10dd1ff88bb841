#include "voter_record.h"
#include <inttypes.h>
#include "handover_record.h"
#include "numbers.h"
#include "text.h"

static const char *const kind_names[] = {
    [VOTERS_FINAL] = "final", [VOTERS_JOINT] = "joint", [VOTERS_FORCED] = "forced"};

static bool stamp_parse(struct slice *rest, uint64_t *stamp)
{
    return parse_u64(handover_field_take(rest, ':'), stamp) && *stamp < VOTER_STAMP_LIMIT &&
           rest->data;
}

static bool kind_parse(struct slice text, enum voter_kind *kind)
{
    for (*kind = VOTERS_FINAL; *kind <= VOTERS_FORCED; (*kind)++)
        if (slice_equal(text, slice_str(kind_names[*kind])))
            return true;
    return false;
}

static bool is_consistent(const struct voter_register *stored)
{
    const struct voter_record *record = &stored->record;
    if (stored->promised & VOTER_STEP_MASK || stored->promised < (record->stamp & ~VOTER_STEP_MASK))
        return false;
    if (record->kind != VOTERS_JOINT && record->former.count > 0)
        return false;
    return voter_record_is_explicit(record) ? record->stamp != 0 : record->kind == VOTERS_FINAL;
}

bool voter_register_parse(struct slice text, struct voter_register *stored)
{
    struct voter_record *record = &stored->record;
    memset(stored, 0, sizeof(*stored));
    return stamp_parse(&text, &stored->promised) && stamp_parse(&text, &record->stamp) &&
           kind_parse(handover_field_take(&text, ':'), &record->kind) && text.data &&
           sync_witnesses_parse(handover_field_take(&text, ':'), &record->voters) && text.data &&
           sync_witnesses_parse(text, &record->former) && is_consistent(stored);
}

void voter_register_print(struct text *out, const struct voter_register *stored)
{
    const struct voter_record *record = &stored->record;
    text_printf(out, "%" PRIu64 ":%" PRIu64 ":%s", stored->promised, record->stamp,
                kind_names[record->kind]);
    sync_witnesses_print(out, &record->voters);
    sync_witnesses_print(out, &record->former);
}
