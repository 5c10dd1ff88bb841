#include "aof_tail.h"
#include "rdb_read.h"

static bool is_printable(uint8_t byte)
{
    return byte >= ' ' && byte <= '~';
}

static bool line_end(struct aof_tail *t, uint8_t byte, enum aof_tail_state next)
{
    t->state = AOF_TAIL_LINE_FEED;
    t->after_line = next;
    return byte == '\r';
}

static void number_begin(struct aof_tail *t, enum aof_tail_state state)
{
    t->state = state;
    t->number = 0;
    t->has_digit = false;
}

static bool digit_take(struct aof_tail *t, uint8_t byte, uint64_t min, uint64_t max)
{
    bool follows_zero = t->has_digit && t->number == 0;
    if (byte < '0' || byte > '9' || follows_zero)
        return false;
    t->number = t->number * 10 + (uint64_t)(byte - '0');
    t->has_digit = true;
    return t->number >= min && t->number <= max;
}

static bool first_byte_take(struct aof_tail *t, uint8_t byte)
{
    if (byte == '*')
        number_begin(t, AOF_TAIL_COUNT);
    else if (byte == '#')
        t->state = AOF_TAIL_ANNOTATION;
    else if (byte != '\n')
        return line_end(t, byte, AOF_TAIL_BETWEEN_COMMANDS);
    return true;
}

/* The loader skips a name that begins with '#', which would hide a damaged EXEC. Later in the name
 * it is valid, because Redis logs the names that rename-command has given. */
static bool name_byte_take(struct aof_tail *t, uint8_t byte)
{
    bool is_first = !t->name_begun;
    t->name_begun = true;
    return is_printable(byte) && !(is_first && byte == '#');
}

static bool argument_byte_take(struct aof_tail *t, uint8_t byte)
{
    if (t->number > 0) {
        t->number--;
        return !t->in_name || name_byte_take(t, byte);
    }
    t->in_name = false;
    t->arguments_left--;
    return line_end(t, byte, t->arguments_left > 0 ? AOF_TAIL_DOLLAR : AOF_TAIL_BETWEEN_COMMANDS);
}

static bool byte_take(struct aof_tail *t, uint8_t byte)
{
    switch (t->state) {
    case AOF_TAIL_BETWEEN_COMMANDS:
        return first_byte_take(t, byte);
    case AOF_TAIL_ANNOTATION:
        return is_printable(byte) || line_end(t, byte, AOF_TAIL_BETWEEN_COMMANDS);
    case AOF_TAIL_COUNT:
        if (byte != '\r')
            return digit_take(t, byte, 1, INT32_MAX);
        t->arguments_left = t->number;
        t->in_name = true;
        t->name_begun = false;
        return t->has_digit && line_end(t, byte, AOF_TAIL_DOLLAR);
    case AOF_TAIL_DOLLAR:
        number_begin(t, AOF_TAIL_LENGTH);
        return byte == '$';
    case AOF_TAIL_LENGTH:
        if (byte != '\r')
            return digit_take(t, byte, 0, RDB_STRING_MAX);
        return t->has_digit && line_end(t, byte, AOF_TAIL_ARGUMENT);
    case AOF_TAIL_ARGUMENT:
        return argument_byte_take(t, byte);
    case AOF_TAIL_LINE_FEED:
        t->state = t->after_line;
        return byte == '\n';
    }
    return false;
}

bool aof_tail_feed(struct aof_tail *t, struct slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++) {
        if (!byte_take(t, bytes.data[i]))
            return false;
        t->valid_bytes++;
    }
    return true;
}

uint64_t aof_tail_argument_left(const struct aof_tail *t)
{
    return t->state == AOF_TAIL_ARGUMENT ? t->number : 0;
}
