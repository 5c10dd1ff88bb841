/* A scrub's marks and reports. An accepted message must encode to the same bytes, and a round must
 * survive an accepted report as the answer to each of its steps. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "scrub_round.h"

#define STEPS 64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_finding(void *arg, const struct scrub_finding *finding)
{
    CHECK(finding->replica == 0);
    CHECK(finding->name.len <= *(const size_t *)arg);
}

/* The primary has one empty slot. Steps that the report does not fit get a plausible answer, so
 * that the round reaches the later ones. */
static void round_feed(const struct scrub_report *report)
{
    static struct scrub_round round;
    static struct scrub_local local;
    static struct scrub_report other;
    round = (struct scrub_round){.slots = 1, .repair = true, .peer_count = 1, .found = on_finding};
    size_t name_max = scrub_names_bytes(report->names, report->name_count);
    round.arg = &name_max;
    scrub_round_begin(&round);
    for (unsigned i = 0; i < STEPS && round.step.kind != SCRUB_STEP_DONE; i++) {
        bool keys = round.step.kind == SCRUB_STEP_KEYS;
        bool states = keys || round.step.kind == SCRUB_STEP_FUNCTIONS;
        local.slots = 1;
        other.state_count = local.report.state_count = keys ? round.step.name_count : states;
        for (uint32_t k = 0; k < other.state_count; k++)
            other.states[k].exists = true;
        scrub_round_local(&round, &local);
        if (round.peers[0].awaited)
            scrub_round_report(&round, 0, states && report->state_count == 0 ? &other : report);
        scrub_round_advance(&round);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct scrub_mark mark;
    static struct scrub_report report;
    uint8_t *bytes = malloc(size + 1);
    if (!bytes)
        return 0;
    if (scrub_mark_decode(slice_from(data, size), &mark)) {
        CHECK(scrub_mark_encode(&mark, bytes) == size && memcmp(bytes, data, size) == 0);
        CHECK(size <= SCRUB_OVERHEAD_BYTES + scrub_names_bytes(mark.names, mark.name_count));
    }
    if (scrub_report_decode(slice_from(data, size), &report)) {
        CHECK(scrub_report_encode(&report, bytes) == size && memcmp(bytes, data, size) == 0);
        CHECK(size <= SCRUB_OVERHEAD_BYTES + scrub_names_bytes(report.names, report.name_count));
        round_feed(&report);
    }
    free(bytes);
    return 0;
}
