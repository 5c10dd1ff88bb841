/* Rows 28, 29 and 38 of README.md: the scoreboard in isolation, and against a reference model. */
#include "tcp_scoreboard.h"
#include "test_cmocka.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "rng.h"
#include "tcp_seq.h"

#define RTT_MIN_US 1000u

static struct tcp_scoreboard *board;

static int setup(void **state)
{
    board = tcp_scoreboard_new(1000, 2000);
    return board == NULL;
}

static int teardown(void **state)
{
    free(board);
    return 0;
}

/* Applies one block as a separate ACK. Returns the newly delivered bytes. */
static uint32_t sack(uint32_t left, uint32_t right, uint32_t now_us)
{
    tcp_scoreboard_begin(&board, tcp_scoreboard_max(board));
    tcp_scoreboard_sack(&board, (struct tcp_block){left, right}, now_us, RTT_MIN_US);
    return board->arrival.bytes;
}

static void acked(uint32_t una, uint32_t now_us)
{
    tcp_scoreboard_begin(&board, tcp_scoreboard_max(board));
    tcp_scoreboard_acked(&board, una, now_us, RTT_MIN_US);
}

static void expect_lost(uint32_t left, uint32_t right)
{
    struct tcp_block lost;
    assert_true(tcp_scoreboard_lost(board, &lost));
    assert_int_equal(lost.left, left);
    assert_int_equal(lost.right, right);
}

static void test_row28_only_blocks_in_flight(void **state)
{
    assert_int_equal(sack(1000, 1010, 0), 0);
    assert_int_equal(sack(990, 1010, 0), 0);
    assert_int_equal(sack(1500, 2001, 0), 0);
    assert_int_equal(sack(1600, 1500, 0), 0);
    assert_int_equal(sack(1500, 1500, 0), 0);
    /* Each end alone would pass a comparison modulo 2^32. */
    assert_int_equal(sack(1000 + 0x70000000, 1000 + 0x90000000, 0), 0);
    assert_int_equal(board->count, 1);
    assert_int_equal(sack(1500, 2000, 0), 500);
    assert_int_equal(board->count, 2);
    assert_int_equal(tcp_scoreboard_pipe(board, 2000), 500);
}

/* Otherwise retransmitting the first segment of a long range would mark all of it as resent, and
 * each further segment would wait for an RTO. */
static void test_full_board_tracks_retransmissions(void **state)
{
    tcp_scoreboard_begin(&board, 1000000);
    for (uint32_t i = 0; i < TCP_PIECES_MAX; i++)
        sack(100000 + 10 * i, 100005 + 10 * i, 0);
    tcp_scoreboard_mark_lost(board, false);
    uint32_t sacked = board->sacked_bytes;
    assert_int_equal(tcp_scoreboard_pipe(board, 1000000), 0);
    for (uint32_t i = 0; i < 10; i++) {
        tcp_scoreboard_resent(&board, 1000 + 100 * i, 1100 + 100 * i, i);
        assert_int_equal(tcp_scoreboard_pipe(board, 1000000), 100 * (i + 1));
        expect_lost(1100 + 100 * i, 100000);
    }
    assert_in_range(sacked - board->sacked_bytes, 1, 20 * 5);
}

static void test_row28_full_board_ignores_more(void **state)
{
    tcp_scoreboard_begin(&board, 1000000);
    for (uint32_t i = 0; i < 2 * TCP_PIECES_MAX; i++)
        sack(1010 + 10 * i, 1015 + 10 * i, 0);
    assert_true(board->count <= TCP_PIECES_MAX);
    assert_true(board->sacked_bytes < 5 * TCP_PIECES_MAX);
    /* New data and RTOs still work. */
    tcp_scoreboard_begin(&board, 1000100);
    assert_int_equal(tcp_scoreboard_max(board), 1000100);
    tcp_scoreboard_mark_lost(board, true);
    assert_int_equal(board->lost_bytes, 1000100 - 1000);
}

static void test_row29_sacked_data_that_the_peer_dropped(void **state)
{
    sack(1500, 1600, 0);
    acked(1500, 0); /* the peer reneged: it would have acknowledged 1600 */
    assert_int_equal(board->sacked_bytes, 0);
    expect_lost(1500, 1600);
}

static void test_row38_overtaken_data_is_lost(void **state)
{
    uint32_t wait_us;
    sack(1300, 1400, 5000);
    assert_int_equal(tcp_scoreboard_detect(&board, 5000, 0, &wait_us), 300);
    assert_int_equal(wait_us, 0);
    expect_lost(1000, 1300);
    assert_int_equal(tcp_scoreboard_pipe(board, 2000), 600);
}

static void test_row38_reordering_window(void **state)
{
    uint32_t wait_us;
    sack(1300, 1400, 5000);
    assert_int_equal(tcp_scoreboard_detect(&board, 5000, 250, &wait_us), 0);
    assert_int_equal(wait_us, 250);
    /* A second SACK overtakes more data, but does not extend the first wait. */
    sack(1500, 1600, 5100);
    assert_int_equal(tcp_scoreboard_detect(&board, 5100, 250, &wait_us), 0);
    assert_int_equal(wait_us, 150);
    assert_int_equal(tcp_scoreboard_detect(&board, 5250, 250, &wait_us), 300);
    assert_int_equal(wait_us, 100);
    expect_lost(1000, 1300);
    /* Reordered, not lost. */
    assert_int_equal(sack(1400, 1500, 5260), 100);
    assert_true(board->arrival.reordered);
    assert_false(board->arrival.late);
    assert_int_equal(sack(1200, 1300, 5270), 100);
    assert_true(board->arrival.late);
}

static void test_row38_lost_retransmission(void **state)
{
    uint32_t wait_us;
    sack(1300, 1400, 5000);
    tcp_scoreboard_detect(&board, 5000, 0, &wait_us);
    tcp_scoreboard_resent(&board, 1000, 1100, 5000);
    tcp_scoreboard_resent(&board, 1100, 1200, 5001);
    expect_lost(1200, 1300);
    /* The delivery of earlier transmissions does not mark the retransmissions lost. */
    sack(1400, 2000, 6000);
    assert_int_equal(tcp_scoreboard_detect(&board, 6000, 0, &wait_us), 0);
    /* The second has arrived, the first has not. */
    sack(1100, 1200, 6500);
    assert_int_equal(tcp_scoreboard_detect(&board, 6500, 0, &wait_us), 100);
    expect_lost(1000, 1100);
    /* New data can also overtake a retransmission. */
    tcp_scoreboard_resent(&board, 1000, 1100, 6500);
    tcp_scoreboard_begin(&board, 2100);
    sack(2000, 2100, 7700);
    assert_int_equal(tcp_scoreboard_detect(&board, 7700, 0, &wait_us), 100);
}

static void test_row38_answer_that_is_too_early_for_a_retransmission(void **state)
{
    uint32_t wait_us;
    sack(1900, 2000, 5000);
    tcp_scoreboard_detect(&board, 5000, 0, &wait_us);
    tcp_scoreboard_resent(&board, 1000, 1100, 5000);
    tcp_scoreboard_resent(&board, 1100, 1200, 5000);
    sack(1100, 1200, 5000 + RTT_MIN_US - 1);
    assert_int_equal(tcp_scoreboard_detect(&board, 6000, 0, &wait_us), 0);
}

static void test_row38_retransmission_passes_the_tail_before_it(void **state)
{
    uint32_t wait_us;
    sack(1100, 1200, 5000);
    tcp_scoreboard_detect(&board, 5000, 0, &wait_us);
    tcp_scoreboard_resent(&board, 1000, 1100, 5000);
    tcp_scoreboard_begin(&board, 2500); /* sent after the retransmission */
    acked(1200, 7000);
    assert_int_equal(tcp_scoreboard_detect(&board, 7000, 0, &wait_us), 800);
    expect_lost(1200, 2000);
}

static void test_undo_returns_lost_ranges_to_flight(void **state)
{
    tcp_scoreboard_mark_lost(board, false);
    assert_int_equal(tcp_scoreboard_pipe(board, 2000), 0);
    tcp_scoreboard_resent(&board, 1000, 1100, 1);
    assert_int_equal(tcp_scoreboard_pipe(board, 2000), 100);
    tcp_scoreboard_undo_loss(board);
    assert_int_equal(tcp_scoreboard_pipe(board, 2000), 1000);
}

/* --- against a byte map --- */

#define MODEL 4000u

static char model[MODEL]; /* state of each byte: f in flight, L lost, S SACKed */

static void model_compare(uint32_t base, uint32_t una, uint32_t max)
{
    uint32_t seq = una, sacked = 0, lost = 0;
    CHECK(board->una == una);
    for (uint32_t i = 0; i < board->count; i++) {
        const struct tcp_range *p = &board->range[i];
        CHECK(seq_lt(seq, p->right));
        for (; seq != p->right; seq++) {
            CHECK(model[seq - base] == "fLS"[p->state]);
            lost += p->state == TCP_RANGE_LOST;
            sacked += p->state == TCP_RANGE_SACKED;
        }
    }
    CHECK(seq == max);
    CHECK(sacked == board->sacked_bytes);
    CHECK(lost == board->lost_bytes);
}

static void test_random_steps_against_a_map_of_bytes(void **state)
{
    struct rng rng;
    rng_seed(&rng, 8985);
    for (int run = 0; run < 300; run++) {
        uint32_t base = (uint32_t)rng_next(&rng), una = base, max = base + 500;
        free(board);
        board = tcp_scoreboard_new(una, max);
        memset(model, 'f', sizeof(model));
        for (int step = 0; step < 200; step++) {
            uint32_t left = una + (uint32_t)rng_below(&rng, max - una + 1);
            uint32_t right = left + (uint32_t)rng_below(&rng, 60), wait_us;
            bool inside = seq_lt(una, left) && seq_lt(left, right) && seq_leq(right, max);
            switch (rng_below(&rng, 6)) {
            case 0:
                max += max - base + 50 < MODEL ? 50 : 0;
                tcp_scoreboard_begin(&board, max);
                break;
            case 1:
                if (inside)
                    memset(model + (left - base), 'S', right - left);
                sack(left, right, (uint32_t)step * 100);
                break;
            case 2:
                if (left == una || rng_below(&rng, 4))
                    break;
                una = left;
                acked(una, (uint32_t)step * 100);
                for (uint32_t i = una - base; i < max - base && model[i] == 'S'; i++)
                    model[i] = 'L';
                break;
            case 3:
                if (!inside)
                    break;
                tcp_scoreboard_resent(&board, left, right, (uint32_t)step * 100);
                for (uint32_t i = left - base; i < right - base; i++)
                    model[i] = model[i] == 'S' ? 'S' : 'f';
                break;
            case 4:
                tcp_scoreboard_detect(&board, (uint32_t)step * 100, 300, &wait_us);
                for (uint32_t i = 0, seq = una; i < board->count; seq = board->range[i++].right)
                    if (board->range[i].state == TCP_RANGE_LOST)
                        for (uint32_t at = seq - base; at < board->range[i].right - base; at++)
                            model[at] = model[at] == 'f' ? 'L' : model[at];
                break;
            default:
                if (rng_below(&rng, 10))
                    break;
                tcp_scoreboard_mark_lost(board, false);
                for (uint32_t i = una - base; i < max - base; i++)
                    model[i] = model[i] == 'S' ? 'S' : 'L';
            }
            model_compare(base, una, max);
        }
    }
}

#define BOARD_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOARD_TEST(test_row28_only_blocks_in_flight),
        BOARD_TEST(test_full_board_tracks_retransmissions),
        BOARD_TEST(test_row28_full_board_ignores_more),
        BOARD_TEST(test_row29_sacked_data_that_the_peer_dropped),
        BOARD_TEST(test_row38_overtaken_data_is_lost),
        BOARD_TEST(test_row38_reordering_window),
        BOARD_TEST(test_row38_lost_retransmission),
        BOARD_TEST(test_row38_answer_that_is_too_early_for_a_retransmission),
        BOARD_TEST(test_row38_retransmission_passes_the_tail_before_it),
        BOARD_TEST(test_undo_returns_lost_ranges_to_flight),
        BOARD_TEST(test_random_steps_against_a_map_of_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
