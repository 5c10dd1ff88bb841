#include "json_rules.h"
#include <stddef.h>
#include "json_strict.h"

/* For each correction, the first release that has it in each series, ascending. Later series have
 * it from their start. The numbers in the comments are RedisJSON's pull requests. */
static const struct correction {
    unsigned quirks;
    uint32_t since;
    uint32_t releases[8];
} corrections[] = {
    {JSON_SETS_AS_MATCHED, 0, {20612, 20804}}, /* 1225 */
    {JSON_KEEPS_EMPTIED, 0, {80000}},          /* 1336 */
    /* 1377, 1378 */
    {JSON_PREFIX_COVERS | JSON_FILTER_BY_POSITION, 0, {20417, 20621, 20814, 80002, 80201}},
    /* 1542, 1543 */
    {JSON_ARRAYS_AS_MATCHED | JSON_FILTERS_SCALARS | JSON_SINGLE_TERMS,
     0,
     {20418, 20623, 20818, 80004, 80210, 80403, 80601}},
    {JSON_SIGNED_ELEMENTS | JSON_ANY_DEPTH, 0, {80780}}, /* 1519, 1487 */
    {JSON_NARROW_ELEMENTS, 80381, {80780}},              /* since 1394 */
};

static bool is_corrected(const struct correction *c, uint32_t version)
{
    for (const uint32_t *release = c->releases; *release; release++)
        if (version / 100 <= *release / 100)
            return version >= *release;
    return true;
}

unsigned json_quirks_of(uint32_t version)
{
    if (version == JSON_VERSION_STRICT)
        return JSON_STRICT_ARGUMENTS;
    if (version <= JSON_VERSION_ANY_2)
        return version == JSON_VERSION_ANY_2 ? JSON_KEEPS_EMPTIED : 0;
    unsigned quirks = 0;
    for (size_t i = 0; i < sizeof(corrections) / sizeof(*corrections); i++)
        if (version >= corrections[i].since && !is_corrected(&corrections[i], version))
            quirks |= corrections[i].quirks;
    return quirks;
}
