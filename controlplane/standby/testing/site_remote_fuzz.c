/* Replies of another site, and what the rules and the planner make of them. Every record that
 * results must survive nodes.conf. The first byte selects the requests and this site's role. */
#include <stdlib.h>
#include "check.h"
#include "site_plan.h"
#include "site_rules.h"

#define ID "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void record_check(const struct site_record *record)
{
    struct site_record again;
    struct text text = {0};
    site_record_encode(&text, record);
    CHECK(site_record_decode(slice_from(text.data, text.len), &again));
    CHECK(site_record_compare(record, &again) == 0);
    free(text.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct site_remote remote = {.address = {"10.77.0.1", 6379}};
    struct site_summary own = {.record = {.id = ID, .group = ID, .other = ID}, .stored = true};
    struct site_record next;
    char error[SITE_ERROR_SIZE];
    if (size > 0 && site_remote_parse(&remote, slice_from(data + 1, size - 1), data[0] & 3,
                                      error) == SITE_PARSED) {
        record_check(&remote.record);
        own.record.role = 1 + (data[0] >> 2) % (SITE_ROLES - 1);
        if (site_rule_observe(&own, &remote, &next))
            record_check(&next);
        unsigned primary = site_plan_shard_at(&remote, &remote.address);
        if (primary != NODE_NONE)
            (void)site_plan_supplier(&remote, primary, data[0]);
    }
    node_list_free(&remote.list);
    return 0;
}
