/* LOLWUT: a random drawing of crossing wires. */
#include "aggregate.h"
#include "families.h"
#include "numbers.h"
#include "rng.h"
#include "text.h"
#include "version.h"

#define WIRES_MAX 64
#define ROWS_MAX 64

/* Draws one row, in which adjacent wires either run straight or cross. */
static void draw_row(struct text *t, struct rng *rng, int64_t wires)
{
    for (int64_t i = 0; i < wires; i++) {
        bool cross = i + 1 < wires && rng_below(rng, 3) == 0;
        text_printf(t, "%s", cross ? " \u2573  " : "\u2502 ");
        i += cross;
    }
    text_append(t, "\n", 1);
}

/* Parses [VERSION n] [wires [rows]]. Returns false after an error reply. */
static bool parse(struct call *c, int64_t *wires, int64_t *rows)
{
    uint32_t at = c->argc > 2 && slice_equal_word(c->argv[1], "version") ? 2 : 1;
    int64_t version;
    if (at == 2 && !arg_i64(c, c->argv[at++], &version))
        return false; /* the version is validated but otherwise ignored */
    if ((at < c->argc && !arg_i64(c, c->argv[at], wires)) ||
        (at + 1 < c->argc && !arg_i64(c, c->argv[at + 1], rows)))
        return false;
    *wires = *wires < 1 ? 1 : *wires > WIRES_MAX ? WIRES_MAX : *wires;
    *rows = *rows < 1 ? 1 : *rows > ROWS_MAX ? ROWS_MAX : *rows;
    return true;
}

void cmd_lolwut(struct call *c)
{
    int64_t wires = 24, rows = 12;
    struct text drawing = {0};
    struct rng rng;
    if (!parse(c, &wires, &rows))
        return;
    rng_seed(&rng, c->worker->now_us);
    for (int64_t row = 0; row < rows; row++)
        draw_row(&drawing, &rng, wires);
    text_printf(&drawing, "\nslotwire " SLOTWIRE_VERSION ", as Redis ver. %s\n", VERSION_OF_REDIS);
    reply_verbatim(c->reply, slice_from(drawing.data, drawing.len));
    free(drawing.data);
}
