#include "mix.h"
#include <stdlib.h>
#include "bytes_copy.h"
#include "keyhash.h"
#include "numbers.h"
#include "wyrand.h"

#define NUMBERS_MAX 64
#define WORDS_MAX 256
#define COMMAND_BYTES_MAX 8192
#define HEAD_BYTES_MAX (NUMBER_TEXT_SIZE + 3)
#define VALUE_INLINE_MAX 256 /* a value of one size up to this is part of the constant bytes */
#define VALUE_COPY_MAX 4096  /* longer values are queued by reference */

enum part_tail { TAIL_NONE, TAIL_VALUE, TAIL_TTL };

/* Constant bytes with places for numbers, followed by an argument of variable length. */
struct part {
    uint16_t end, numbers_end;
    enum part_tail tail;
};

struct mix_command {
    unsigned weight_end;     /* the sum of the weights up to and including this command */
    unsigned digits, lowest; /* of a number as it is sent */
    unsigned len, number_count, part_count, word_count, key_word;
    uint16_t numbers[NUMBERS_MAX]; /* offsets in bytes */
    struct part parts[WORDS_MAX + 1];
    struct slice words[WORDS_MAX]; /* in bytes, without the values and TTLs */
    uint8_t bytes[COMMAND_BYTES_MAX];
};

/* ---- Random numbers ---- */

static hot_noinline uint32_t zipf_number(const struct mix *m, uint64_t seed)
{
    uint32_t rank;
    while ((rank = zipf_ranks_try(&m->zipf, random_next(&seed))) == 0)
        continue;
    /* Hot keys must not be neighbours in the server's memory. A prime factor above MIX_KEYS_MAX
     * makes the mapping one-to-one. */
    return (uint32_t)((rank - 1) * UINT64_C(2654435761) % m->plan.keys);
}

static inline uint32_t number_from(const struct mix *m, uint64_t random)
{
    if (m->zipf.count > 0)
        return zipf_number(m, random);
    return (uint32_t)((unsigned __int128)random * m->plan.keys >> 64);
}

/* Returns the state for one of a request's further random choices. */
static uint64_t choice_state(struct mix_request r, unsigned choice)
{
    return r.seed + choice * 0x9e3779b97f4a7c15;
}

static hot_inline struct mix_request request_draw(struct mix *m)
{
    struct mix_request r = {.seed = random_next(&m->random)};
    if (likely_false(m->plan.fill)) {
        r.number = (uint32_t)(m->fill_next / m->command_count);
        r.command = (uint32_t)(m->fill_next++ % m->command_count);
        return r;
    }
    r.number = number_from(m, r.seed);
    if (m->command_count > 1) {
        uint32_t point = random_below(&m->random, m->weight_sum);
        while (point >= m->commands[r.command].weight_end)
            r.command++;
    }
    return r;
}

struct mix_request mix_draw(struct mix *m)
{
    return request_draw(m);
}

/* ---- Encoding ---- */

/* Returns the eight digits of n < 10^8, the first in the lowest byte. Each step halves all groups
 * of digits with one multiplication. */
static inline uint64_t digits_of(uint32_t n)
{
    uint64_t fours = n / 10000 | (uint64_t)(n % 10000) << 32;
    uint64_t hundreds = fours * 10486 >> 20 & 0x7f0000007f;
    uint64_t twos = (fours << 16) - hundreds * (100 * 65536 - 1);
    uint64_t tens = twos * 103 >> 10 & 0x000f000f000f000f;
    return (twos << 8) - tens * (10 * 256 - 1) + 0x3030303030303030;
}

static hot_inline void number_put(const struct mix_command *c, uint8_t *at, uint32_t number)
{
    number += c->lowest;
    if (likely_false(c->digits == 10)) {
        uint64_t head = digits_of(number / 10000000) >> 40;
        memcpy(at, &head, 3);
        at += 3;
        number %= 10000000;
    }
    uint64_t digits = digits_of(number);
    uint32_t front = (uint32_t)(digits >> 8), back = (uint32_t)(digits >> 32);
    memcpy(at, &front, 4);
    memcpy(at + 3, &back, 4);
}

static hot_noinline uint32_t further_number(const struct mix *m, struct mix_request r, unsigned i)
{
    uint64_t state = choice_state(r, i);
    return m->plan.fill ? r.number : number_from(m, random_next(&state));
}

/* Writes a line such as "$5\r\n", and returns its length. */
static unsigned head_put(uint8_t *at, char kind, size_t number)
{
    at[0] = (uint8_t)kind;
    size_t len = format_u64((char *)at + 1, number);
    memcpy(at + 1 + len, "\r\n", 2);
    return (unsigned)len + 3;
}

/* The argument's CRLF begins the next part. */
static hot_noinline void tail_encode(const struct mix *m, enum part_tail tail, uint64_t state,
                                     struct outbuf *out)
{
    struct mix_range range = tail == TAIL_VALUE ? m->plan.value_bytes : m->plan.ttl_s;
    uint32_t drawn = range.min + random_below(&state, range.max - range.min + 1);
    char ttl[NUMBER_TEXT_SIZE];
    size_t len = tail == TAIL_VALUE ? drawn : format_u64(ttl, drawn);
    outbuf_commit(out, head_put(outbuf_reserve_exact(out, HEAD_BYTES_MAX), '$', len));
    if (tail == TAIL_TTL)
        outbuf_append(out, ttl, len);
    else if (len <= VALUE_COPY_MAX)
        outbuf_append(out, m->value, len);
    else
        outbuf_append_ref(out, m->value, len, NULL, NULL);
}

static hot_inline void request_encode(const struct mix *m, struct mix_request r, struct outbuf *out)
{
    const struct mix_command *c = &m->commands[r.command];
    unsigned from = 0, i = 0;
    for (const struct part *p = c->parts;; from = p++->end) {
        unsigned len = p->end - from;
        uint8_t *at = outbuf_reserve_exact(out, len);
        outbuf_commit(out, len);
        bytes_copy(at, c->bytes + from, len);
        for (; i < p->numbers_end; i++)
            number_put(c, at + (c->numbers[i] - from), i == 0 ? r.number : further_number(m, r, i));
        if (likely_true(p->tail == TAIL_NONE))
            return;
        tail_encode(m, p->tail, choice_state(r, NUMBERS_MAX + from), out);
    }
}

void mix_encode(const struct mix *m, struct mix_request r, struct outbuf *out)
{
    request_encode(m, r, out);
}

void mix_append(struct mix *m, unsigned count, struct outbuf *out)
{
    for (; count > 0; count--)
        request_encode(m, request_draw(m), out);
}

/* ---- Slots ---- */

static uint16_t word_slot(const struct mix *m, struct mix_request r, unsigned index)
{
    const struct mix_command *c = &m->commands[r.command];
    struct slice word = c->words[index];
    size_t from = (size_t)(word.data - c->bytes);
    uint8_t key[COMMAND_BYTES_MAX];
    memcpy(key, word.data, word.len);
    for (unsigned i = 0; i < c->number_count && c->numbers[i] < from + word.len; i++) {
        if (c->numbers[i] >= from)
            number_put(c, key + (c->numbers[i] - from),
                       i == 0 ? r.number : further_number(m, r, i));
    }
    return key_slot(slice_from(key, word.len));
}

uint16_t mix_slot(const struct mix *m, struct mix_request r)
{
    const struct mix_command *c = &m->commands[r.command];
    return c->key_word < c->word_count ? word_slot(m, r, c->key_word) : (uint16_t)(r.seed % SLOTS);
}

void mix_key_learn(struct mix *m, struct mix_request r, uint16_t slot)
{
    struct mix_command *c = &m->commands[r.command];
    for (unsigned i = 1; i < c->word_count; i++) {
        if (word_slot(m, r, i) == slot) {
            c->key_word = i;
            return;
        }
    }
}

/* ---- Compiling commands ---- */

static void part_end(struct mix_command *c, enum part_tail tail)
{
    c->parts[c->part_count++] = (struct part){(uint16_t)c->len, (uint16_t)c->number_count, tail};
}

/* Appends an argument without its CRLF. Returns false if the command becomes too long. */
static bool word_compile(const struct mix *m, struct mix_command *c, struct slice word)
{
    struct mix_range size = m->plan.value_bytes;
    bool is_value = slice_equal(word, slice_str("__data__"));
    bool is_constant = size.min == size.max && size.max <= VALUE_INLINE_MAX;
    if (is_value && is_constant && c->len < COMMAND_BYTES_MAX / 4)
        return word_compile(m, c, slice_from(m->value, size.max));
    size_t numbers = 0;
    for (size_t i = 0; i < word.len; i++)
        numbers += word.data[i] == '#';
    size_t len = word.len + numbers * (c->digits - 1);
    if (c->number_count + numbers > NUMBERS_MAX ||
        c->len + HEAD_BYTES_MAX + len + 2 > COMMAND_BYTES_MAX)
        return false;
    if (is_value || slice_equal(word, slice_str("__ttl__"))) {
        part_end(c, is_value ? TAIL_VALUE : TAIL_TTL);
        return true;
    }
    c->len += head_put(c->bytes + c->len, '$', len);
    c->words[c->word_count++] = slice_from(c->bytes + c->len, len);
    for (size_t i = 0; i < word.len; i++) {
        if (word.data[i] == '#') {
            c->numbers[c->number_count++] = (uint16_t)c->len;
            c->len += c->digits;
        } else {
            c->bytes[c->len++] = word.data[i];
        }
    }
    return true;
}

static const char *shorthand_expand(const struct mix_plan *plan, const char *text)
{
    if (strcmp(text, "set") == 0)
        return plan->ttl_s.max > 0 ? "SET key:# __data__ EX __ttl__" : "SET key:# __data__";
    return strcmp(text, "get") == 0 ? "GET key:#" : strcmp(text, "ping") == 0 ? "PING" : text;
}

/* Returns false if the command is too long. */
static bool command_add(struct mix *m, const char *text, unsigned weight)
{
    struct mix_command *c = &m->commands[m->command_count++];
    const char *words = shorthand_expand(&m->plan, text);
    c->weight_end = m->weight_sum += weight;
    c->key_word = 1;
    c->digits = m->plan.keys <= MIX_SHORT_KEYS_MAX ? 7 : 10;
    if (words == text) /* the number may be a score or an index, which has no leading zeros */
        c->lowest = c->digits == 7 ? 1000000 : 1000000000;
    unsigned count = 0;
    for (const char *p = words; *p; p++)
        count += *p != ' ' && (p == words || p[-1] == ' ');
    if (count > WORDS_MAX)
        return false;
    c->len = head_put(c->bytes, '*', count);
    for (const char *word = words; *(word += strspn(word, " ")); word += strcspn(word, " ")) {
        if (!word_compile(m, c, slice_from(word, strcspn(word, " "))))
            return false;
        memcpy(c->bytes + c->len, "\r\n", 2);
        c->len += 2;
    }
    part_end(c, TAIL_NONE);
    return true;
}

const char *mix_init(struct mix *m, const struct mix_plan *plan, uint64_t seed)
{
    *m = (struct mix){.plan = *plan,
                      .random = random_next(&seed),
                      .commands = calloc(plan->command_count, sizeof(*m->commands)),
                      .value = malloc(plan->value_bytes.max + 1)};
    if (m->commands == NULL || m->value == NULL)
        return "out of memory";
    memset(m->value, 'v', plan->value_bytes.max);
    if (plan->zipf > 0)
        zipf_ranks_init(&m->zipf, plan->keys, plan->zipf);
    bool fills_strings = false;
    for (unsigned i = 0; i < plan->command_count; i++) {
        const char *text = plan->commands[i].text;
        if (plan->fill && strchr(text, '#') == NULL)
            fills_strings |= strcmp(text, "get") == 0 || strcmp(text, "set") == 0;
        else if (!command_add(m, text, plan->commands[i].weight))
            return "a --command exceeds 8 KB, 256 words or 64 numbers";
    }
    if (fills_strings || m->command_count == 0)
        (void)command_add(m, "set", 1);
    return NULL;
}

void mix_fill_range(struct mix *m, uint32_t first, uint32_t end)
{
    m->fill_next = (uint64_t)first * m->command_count;
    m->fill_end = (uint64_t)end * m->command_count;
}

void mix_fini(struct mix *m)
{
    free(m->commands);
    free(m->value);
}
