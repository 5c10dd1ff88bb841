/* Every allocation of every change to a stream fails once: the stream must be valid and hold what
 * it held, and nothing may leak. See alloc_failure_test.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdlib.h>
#include "check.h"
#include "failing_malloc.h"
#include "xstream.h"

static const struct type_limits limits = {.stream_node_entries = 130};

static struct xstream_id id_n(uint64_t n)
{
    return (struct xstream_id){n, 0};
}

static bool append(struct xstream *s, uint64_t n, const char *field)
{
    struct slice words[] = {slice_str(field), slice_str("value")};
    struct xstream_pairs pairs = {words, 1};
    return xstream_append(s, id_n(n), pairs, &limits, NULL) == XSTREAM_OK;
}

static struct xstream_group *group_of(const struct xstream *s)
{
    return xstream_group_find(s, slice_str("group"));
}

static struct xstream_consumer *consumer_of(const struct xstream *s, const char *name)
{
    return xstream_consumer_find(group_of(s), slice_str(name));
}

/* So many entries, all of them pending for the first of two consumers. */
static struct xstream *stream_of(unsigned count)
{
    struct xstream *s = xstream_new();
    struct xstream_group *g = xstream_group_new(s, slice_str("group"), XSTREAM_ID_ZERO, 0);
    struct xstream_consumer *first = xstream_consumer_new(s, g, slice_str("first"), 0);
    assert_non_null(xstream_consumer_new(s, g, slice_str("second"), 0));
    for (unsigned n = 1; n <= count; n++) {
        assert_true(append(s, n, "field"));
        assert_non_null(xstream_nack_new(s, g, id_n(n), first));
    }
    return s;
}

/* ---- changes; false: no memory ---- */

static bool add_same(struct xstream *s)
{
    return append(s, 1000, "field");
}

static bool add_other(struct xstream *s)
{
    return append(s, 1000, "other");
}

static bool delete_first(struct xstream *s)
{
    return xstream_delete(s, id_n(1), NULL) == XSTREAM_OK;
}

static bool trim_half(struct xstream *s)
{
    struct xstream_trim t = {.by = XSTREAM_TRIM_LENGTH, .length = 2};
    xstream_trim(s, &t, NULL);
    return s->length == 2;
}

static bool new_group(struct xstream *s)
{
    return xstream_group_new(s, slice_str("another"), XSTREAM_ID_ZERO, 0);
}

static bool new_consumer(struct xstream *s)
{
    return xstream_consumer_new(s, group_of(s), slice_str("another"), 0);
}

static bool new_nack(struct xstream *s)
{
    return xstream_nack_new(s, group_of(s), id_n(5000), consumer_of(s, "first"));
}

static bool hand_over(struct xstream *s)
{
    struct xstream_nack *nack = xstream_nack_find(group_of(s), id_n(1));
    return xstream_nack_assign(s, group_of(s), nack, id_n(1), consumer_of(s, "second"));
}

static bool copies(struct xstream *s)
{
    struct xstream *copy = xstream_copy(s, NULL);
    if (copy)
        xstream_free(copy);
    return copy;
}

static const struct {
    unsigned before;
    bool (*apply)(struct xstream *s);
} changes[] = {
    {3, add_same},     {3, add_other},   {127, add_same},  {130, add_same}, {130, add_other},
    {3, delete_first}, {127, trim_half}, {128, trim_half}, {3, new_group},  {3, new_consumer},
    {3, new_nack},     {4, new_nack},    {31, new_nack},   {62, new_nack},  {992, new_nack},
    {3, hand_over},    {40, copies},
};

/* Fails the n-th allocation of the change; false: it has no n-th. */
static bool change_fails(size_t i, unsigned n)
{
    long baseline = outstanding;
    struct xstream *s = stream_of(changes[i].before);
    size_t bytes = s->mem_bytes;
    countdown = n;
    failed = false;
    bool done = changes[i].apply(s);
    countdown = 0;
    bool injected = failed;
    assert_true(done || injected);
    xstream_validate(s);
    if (!done) {
        assert_int_equal(s->length, changes[i].before);
        /* Nodes of a map that were split in vain stay. */
        assert_true(s->mem_bytes <= bytes + 6 * 768);
        assert_true(changes[i].apply(s));
    }
    xstream_validate(s);
    xstream_free(s);
    assert_int_equal(outstanding, baseline);
    return injected;
}

static void no_change_is_lost_or_half_done(void **state)
{
    for (size_t i = 0; i < count_of(changes); i++) {
        unsigned n = 1;
        while (change_fails(i, n))
            n++;
    }
    countdown = 1;
    assert_null(xstream_new());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_change_is_lost_or_half_done),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
