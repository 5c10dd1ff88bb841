#include "query_size.h"
#include "grow_toward.h"

#include <stdckdint.h>

#define SIZE_FIRST 512
/* A buffer that must grow receives a long command or a pipeline. This holds one burst of either
 * (session_input.c), so that the bytes do not move again for every few segments. */
#define SIZE_SECOND (16 * 1024)
/* For short arguments after a large one, as in SET ... EX, and for the start of the next command,
 * which is received with them. */
#define TRAILER_BYTES (16 * 1024)

static size_t power_of_two_for(size_t bytes)
{
    size_t size = SIZE_FIRST;
    while (size < bytes)
        size *= 2;
    return size;
}

/* Assumes that the arguments which are not announced yet resemble the earlier ones, with a margin
 * of a half. A single argument that dwarfs those is no guide to the others. */
static uint64_t later_args_bytes(const struct resp_parser *p, uint64_t limit)
{
    uint64_t known = resp_parser_bulk_end(p), bytes = p->scanned;
    uint32_t seen = p->argc, later = p->args_left;
    if (known > 0)
        later--;
    if (known > 0 && known <= 3 * p->scanned) {
        bytes = known;
        seen++;
    }
    if (seen == 0)
        return 0;
    uint64_t each = (bytes + bytes / 2) / seen, total;
    if (ckd_mul(&total, each, later) || total > limit)
        return limit;
    return total;
}

/* Returns the size to aim for while the last argument's length is unknown. It is at least a quarter
 * above the present size, so that bad estimates do not make the buffer move often. */
static uint64_t size_estimate(const struct query_growth *g)
{
    uint64_t known = resp_parser_bulk_end(g->parser);
    if (known == 0)
        known = g->parser->scanned;
    uint64_t estimate = known + later_args_bytes(g->parser, g->limit) + TRAILER_BYTES;
    uint64_t least = g->size + g->size / 4;
    return estimate > least ? estimate : least;
}

size_t query_size_next(const struct query_growth *g, unsigned factor)
{
    if (g->need <= QUERY_TRUST_MIN)
        return power_of_two_for(g->need);
    uint64_t announced = resp_parser_bulk_end(g->parser), final_size;
    if (g->need <= QUERY_SMALL_MAX && announced <= QUERY_SMALL_MAX)
        final_size = announced;
    else if (resp_parser_command_bytes(g->parser) > 0)
        final_size = announced + 1; /* a read that leaves space shows that the socket is empty */
    else
        final_size = size_estimate(g);
    if (final_size > g->limit + QUERY_SMALL_MAX)
        final_size = g->limit + QUERY_SMALL_MAX;
    if (g->size > 0 && final_size < SIZE_SECOND)
        final_size = SIZE_SECOND;
    if (final_size < g->need)
        final_size = g->need;
    size_t size = grow_toward(g->need, final_size, factor);
    return size <= QUERY_SMALL_MAX ? power_of_two_for(size) : size;
}
