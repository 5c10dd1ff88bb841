/* The functions return NULL or false for invalid syntax, and after an error. */
#include "regex_syntax.h"

/* These admit everything within the crate's limits of 250 levels and 10 MB. */
#define DEPTH_MAX 250
#define HEIGHT_MAX (2 * DEPTH_MAX + 2)
#define EXPANDED_MAX 2000000

#define NODE_NEW_TICKS 32
#define NODE_FREE_COST 30
#define ASCII_END 0x80u
#define SURROGATE_FIRST 0xd800u
#define SURROGATE_LAST 0xdfffu
#define ANY_DIGITS UINT32_MAX
#define BYTE_DIGITS 2 /* of \x */

enum base { DECIMAL = 10, HEXADECIMAL = 16 };

static const char flag_letters[] = "imsRuxU";
enum { CASELESS = 1, MULTILINE = 2, DOT_ALL = 4, CRLF = 8, UNICODE = 16, VERBOSE = 32 };

struct parser {
    struct regex_work *work;
    struct regex_tree *tree;
    const char *at, *end; /* *end is NUL */
    unsigned flags, depth, node_count;
};

/* ---- tokens ---- */

static bool take(struct parser *p, const char *token)
{
    if (*p->at != *token || strncmp(p->at, token, strlen(token)) != 0)
        return false;
    p->at += strlen(token);
    return true;
}

/* Consumes one of the letters and returns its index, or returns -1. */
static int take_one_of(struct parser *p, const char *letters)
{
    const char *found = strchr(letters, *p->at);
    if (!found || *found == '\0')
        return -1;
    p->at++;
    return (int)(found - letters);
}

/* Unicode's property White_Space. */
static bool is_white_space(uint32_t c)
{
    static const struct {
        uint32_t first, last;
    } ranges[] = {{'\t', '\r'},     {' ', ' '},       {0x85, 0x85},     {0xa0, 0xa0},
                  {0x1680, 0x1680}, {0x2000, 0x200a}, {0x2028, 0x2029}, {0x202f, 0x202f},
                  {0x205f, 0x205f}, {0x3000, 0x3000}};
    for (size_t i = 0; i < count_of(ranges) && c >= ranges[i].first; i++)
        if (c <= ranges[i].last)
            return true;
    return false;
}

static bool take_space(struct parser *p)
{
    const char *next = p->at;
    bool is_space = is_white_space(regex_char_next(&next));
    if (is_space)
        p->at = next;
    return is_space;
}

/* Skips the white space and comments of verbose mode. Returns false at the end of the pattern. */
static bool skip(struct parser *p)
{
    while (p->flags & VERBOSE) {
        if (*p->at == '#')
            while (p->at < p->end && *p->at != '\n')
                p->at++;
        if (!take_space(p))
            break;
    }
    return p->at < p->end;
}

/* Consumes a digit and returns its value, or returns -1. */
static int take_digit(struct parser *p, enum base base)
{
    int digit = take_one_of(p, "0123456789");
    if (digit >= 0 || base == DECIMAL)
        return digit;
    int letter = take_one_of(p, "aAbBcCdDeEfF");
    if (letter < 0)
        return -1;
    return DECIMAL + letter / 2;
}

/* Returns the number of digits. A value beyond 32 bits has none. */
static unsigned number_parse(struct parser *p, enum base base, unsigned digits_max, uint32_t *value)
{
    unsigned count = 0;
    for (*value = 0; count < digits_max && skip(p); count++) {
        int digit = take_digit(p, base);
        if (digit < 0)
            break;
        uint64_t next = (uint64_t)*value * base + (unsigned)digit;
        if (next >= UINT32_MAX)
            return 0;
        *value = (uint32_t)next;
    }
    return count;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_alnum(char c)
{
    return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool is_ascii(char c)
{
    return (uint8_t)c < ASCII_END;
}

/* ---- nodes ---- */

static struct regex_node *node_new(struct parser *p, enum regex_kind kind)
{
    if (!regex_tick(p->work, NODE_NEW_TICKS))
        return NULL;
    struct regex_node *n = json_alloc(p->work->work, sizeof(*n));
    if (!n)
        return NULL;
    *n =
        (struct regex_node){.kind = kind,
                            .number = p->node_count++,
                            .size = 1,
                            .set = {.caseless = p->flags & CASELESS, .unicode = p->flags & UNICODE},
                            .next_allocated = p->tree->allocated};
    return p->tree->allocated = n;
}

static bool child_add(struct regex_node *parent, struct regex_node *child, uint64_t copies)
{
    if (!parent || !child)
        return false;
    child->previous = parent->last_child;
    parent->last_child = child;
    parent->size += copies * (child->size + 1);
    if (parent->height <= child->height)
        parent->height = child->height + 1;
    return parent->size <= EXPANDED_MAX && parent->height <= HEIGHT_MAX;
}

static struct regex_node *literal_new(struct parser *p, uint32_t c)
{
    struct regex_node *n = node_new(p, REGEX_CHAR);
    if (n) {
        n->set.kind = CLASS_RANGE;
        n->set.low = n->set.high = c;
    }
    return n;
}

static struct regex_node *perl_class_new(struct parser *p, const char *name, bool negated)
{
    struct regex_node *n = node_new(p, REGEX_CHAR);
    if (n) {
        regex_class_named(&n->set, slice_str(name));
        n->set.negated = negated;
        n->set.beyond_ascii = n->set.unicode;
    }
    return n;
}

static struct regex_node *look_new(struct parser *p, int look)
{
    struct regex_node *n = perl_class_new(p, "word", false);
    if (n) {
        n->kind = REGEX_LOOK;
        n->look = (enum regex_look)look;
    }
    return n;
}

static bool member_add(struct regex_node *list, struct regex_node *member)
{
    if (!list || !member || member->kind != REGEX_CHAR)
        return false;
    member->set.next = list->set.members;
    list->set.members = &member->set;
    return true;
}

/* Returns the characters that a dot does not match. */
static const char *dot_exclusions(unsigned flags)
{
    if (flags & DOT_ALL)
        return "";
    if (flags & CRLF)
        return "\r\n";
    return "\n";
}

static struct regex_node *dot_new(struct parser *p)
{
    struct regex_node *n = node_new(p, REGEX_CHAR);
    if (!n)
        return NULL;
    n->set.negated = true;
    for (const char *c = dot_exclusions(p->flags); *c; c++)
        if (!member_add(n, literal_new(p, (uint8_t)*c)))
            return NULL;
    return n;
}

/* ---- escapes ---- */

static struct regex_node *hex_parse(struct parser *p, unsigned digits)
{
    uint32_t c;
    if (skip(p) && take(p, "{")) {
        if (number_parse(p, HEXADECIMAL, ANY_DIGITS, &c) == 0 || !take(p, "}"))
            return NULL;
    } else {
        if (number_parse(p, HEXADECIMAL, digits, &c) < digits)
            return NULL;
        bool is_byte = digits == BYTE_DIGITS && !(p->flags & UNICODE);
        if (is_byte && c >= ASCII_END)
            return NULL;
    }
    bool is_surrogate = c >= SURROGATE_FIRST && c <= SURROGATE_LAST;
    if (is_surrogate || c > REGEX_CHAR_MAX)
        return NULL;
    return literal_new(p, c);
}

static struct regex_node *property_parse(struct parser *p, bool negated)
{
    struct regex_node *n = node_new(p, REGEX_CHAR);
    if (!n || !skip(p) || !(p->flags & UNICODE))
        return NULL;
    bool braces = take(p, "{");
    struct slice name = slice_from(p->at, braces ? strcspn(p->at, "}") : 1);
    p->at += name.len;
    n->set.negated = negated;
    if (braces && !take(p, "}"))
        return NULL;
    if (!regex_class_property(p->work, &n->set, name))
        return NULL;
    return n;
}

/* Parses a character or an escape sequence. */
static struct regex_node *primitive_parse(struct parser *p)
{
    static const char *const perl_classes[] = {"digit", "space", "word"};
    static const unsigned hex_digits[] = {BYTE_DIGITS, 4, 8};
    static const struct {
        const char *token;
        int look;
    } looks[] = {{"b{start}", LOOK_WORD_START},
                 {"b{end}", LOOK_WORD_END},
                 {"b{start-half}", LOOK_NO_WORD_BEFORE},
                 {"b{end-half}", LOOK_NO_WORD_AFTER},
                 {"b", LOOK_BOUNDARY},
                 {"B", LOOK_NO_BOUNDARY},
                 {"<", LOOK_WORD_START},
                 {">", LOOK_WORD_END},
                 {"A", LOOK_TEXT_START},
                 {"z", LOOK_TEXT_END}};
    if (!take(p, "\\"))
        return literal_new(p, regex_char_next(&p->at));
    for (size_t k = 0; k < count_of(looks); k++)
        if (take(p, looks[k].token))
            return look_new(p, looks[k].look);
    int i;
    if ((i = take_one_of(p, "dsw")) >= 0)
        return perl_class_new(p, perl_classes[i], false);
    if ((i = take_one_of(p, "DSW")) >= 0)
        return perl_class_new(p, perl_classes[i], true);
    if ((i = take_one_of(p, "aftnrv")) >= 0)
        return literal_new(p, (uint8_t) "\a\f\t\n\r\v"[i]);
    if ((i = take_one_of(p, "xuU")) >= 0)
        return hex_parse(p, hex_digits[i]);
    if ((i = take_one_of(p, "pP")) >= 0)
        return property_parse(p, i == 1);
    bool is_escapable = p->at != p->end && is_ascii(*p->at) && !is_alnum(*p->at);
    if (!is_escapable)
        return NULL;
    return literal_new(p, (uint8_t)*p->at++);
}

/* ---- bracketed classes ---- */

static struct regex_node *class_parse(struct parser *p);

/* After a bracket within a class. */
static struct regex_node *nested_parse(struct parser *p)
{
    struct parser ahead = *p;
    if (!take(&ahead, ":"))
        return class_parse(p);
    struct regex_node *n = node_new(p, REGEX_CHAR);
    if (!n)
        return class_parse(p);
    n->set.negated = take(&ahead, "^");
    const char *name = ahead.at;
    while (is_alnum(*ahead.at))
        ahead.at++;
    if (!regex_class_named(&n->set, slice_from(name, (size_t)(ahead.at - name))) ||
        !take(&ahead, ":]"))
        return class_parse(p);
    p->at = ahead.at;
    return n;
}

static struct regex_node *range_parse(struct parser *p)
{
    struct regex_node *n = primitive_parse(p);
    if (!n || !skip(p))
        return NULL;
    struct parser ahead = *p;
    if (take(&ahead, "-") && skip(&ahead) && *ahead.at != ']' && *ahead.at != '-') {
        p->at = ahead.at;
        const struct regex_node *end = primitive_parse(p);
        bool are_literals = end && n->set.kind == CLASS_RANGE && end->set.kind == CLASS_RANGE;
        if (!are_literals || end->set.low < n->set.low)
            return NULL;
        n->set.high = end->set.low;
    }
    bool exceeds_ascii = n->set.kind == CLASS_RANGE && n->set.high >= ASCII_END;
    if (exceeds_ascii && !n->set.unicode)
        return NULL;
    return n;
}

static struct regex_node *member_parse(struct parser *p)
{
    if (take(p, "["))
        return nested_parse(p);
    return range_parse(p);
}

/* A union has no token. */
static enum regex_set_operator take_operator(struct parser *p)
{
    if (take(p, "&&"))
        return SET_INTERSECTION;
    if (take(p, "--"))
        return SET_DIFFERENCE;
    if (take(p, "~~"))
        return SET_SYMMETRIC;
    return SET_UNION;
}

/* After the opening bracket. The class is a list of operands, each of which is a union. */
static struct regex_node *class_parse(struct parser *p)
{
    struct regex_node *n = node_new(p, REGEX_CHAR), *operand = node_new(p, REGEX_CHAR);
    if (!member_add(n, operand) || ++p->depth > DEPTH_MAX)
        return NULL;
    n->set.negated = skip(p) && take(p, "^");
    while (skip(p) && take(p, "-"))
        member_add(operand, literal_new(p, '-'));
    if (!operand->set.members && take(p, "]"))
        member_add(operand, literal_new(p, ']'));
    while (skip(p) && *p->at != ']') {
        enum regex_set_operator joins = take_operator(p);
        if (joins != SET_UNION) {
            struct regex_node *next = node_new(p, REGEX_CHAR);
            if (!next)
                return NULL;
            next->set.joins = joins;
            operand->set.next = &next->set;
            operand = next;
        } else if (!member_add(operand, member_parse(p))) {
            return NULL;
        }
    }
    p->depth--;
    if (!take(p, "]"))
        return NULL;
    return n;
}

/* ---- groups and repeats ---- */

static struct regex_node *choice_parse(struct parser *p);

/* Consumes "(?", flags and the terminator, and applies the flags. Otherwise changes nothing. */
static bool take_flags(struct parser *p, const char *terminator)
{
    struct parser ahead = *p;
    if (!take(&ahead, "(") || !skip(&ahead) || !take(&ahead, "?"))
        return false;
    for (int i; (i = take_one_of(&ahead, flag_letters)) >= 0;)
        ahead.flags |= 1u << i;
    if (take(&ahead, "-"))
        for (int i; (i = take_one_of(&ahead, flag_letters)) >= 0;)
            ahead.flags &= ~(1u << i);
    /* The crate rejects a repeated flag, and PCRE2 gives this one a meaning. */
    if (memmem(p->at, (size_t)(ahead.at - p->at), "xx", 2) || !take(&ahead, terminator))
        return false;
    *p = ahead;
    return true;
}

static bool is_name_byte(char c)
{
    return is_alnum(c) || !is_ascii(c) || (c != '\0' && strchr("_.[]", c));
}

static bool group_name_parse(struct parser *p)
{
    if (*p->at == '>' || is_digit(*p->at))
        return false;
    while (is_name_byte(*p->at))
        p->at++;
    return take(p, ">");
}

static struct regex_node *group_parse(struct parser *p)
{
    unsigned outer_flags = p->flags;
    if (!take_flags(p, ":")) {
        p->at++;
        bool is_named = skip(p) && (take(p, "?P<") || take(p, "?<"));
        if (is_named && !group_name_parse(p))
            return NULL;
    }
    struct regex_node *n = NULL;
    if (++p->depth <= DEPTH_MAX)
        n = choice_parse(p);
    p->depth--;
    p->flags = outer_flags;
    if (!take(p, ")"))
        return NULL;
    return n;
}

/* Returns the meaning of "^". That of "$" is the next value of the enum. */
static enum regex_look start_look(unsigned flags)
{
    if (!(flags & MULTILINE))
        return LOOK_TEXT_START;
    if (flags & CRLF)
        return LOOK_CRLF_START;
    return LOOK_LINE_START;
}

static struct regex_node *atom_parse(struct parser *p)
{
    if (*p->at == '(')
        return group_parse(p);
    if (take_one_of(p, "?*+{") >= 0)
        return NULL;
    int end = take_one_of(p, "^$");
    if (end >= 0)
        return look_new(p, (int)start_look(p->flags) + end);
    struct regex_node *n;
    if (take(p, "["))
        n = class_parse(p);
    else if (take(p, "."))
        n = dot_new(p);
    else
        n = primitive_parse(p);
    /* Without Unicode a class matches bytes, and it must not match a part of a character. */
    bool matches_bytes = n && !n->set.unicode && n->set.kind != CLASS_RANGE;
    if (matches_bytes && regex_class_has(p->work, &n->set, ASCII_END))
        return NULL;
    return n;
}

static bool count_parse(struct parser *p, uint32_t *count)
{
    while (take_space(p))
        continue;
    bool valid = number_parse(p, DECIMAL, ANY_DIGITS, count) > 0;
    while (take_space(p))
        continue;
    return valid;
}

static bool bounds_parse(struct parser *p, struct regex_node *n)
{
    if (!count_parse(p, &n->min))
        return false;
    if (!take(p, ","))
        n->max = n->min;
    else if (skip(p) && *p->at != '}' && !count_parse(p, &n->max))
        return false;
    bool valid = take(p, "}") && n->min <= n->max;
    skip(p);
    return valid;
}

/* Returns how many copies of its operand a repeat expands to. */
static uint32_t repeat_copies(const struct regex_node *repeat)
{
    uint32_t copies = repeat->max;
    if (copies == REGEX_UNBOUNDED)
        copies = repeat->min;
    return copies > 0 ? copies : 1;
}

static struct regex_node *repeat_parse(struct parser *p)
{
    struct regex_node *n = atom_parse(p);
    while (n && skip(p) && take_one_of(p, "?*+{") >= 0) {
        char sign = p->at[-1];
        struct regex_node *repeat = node_new(p, REGEX_REPEAT);
        if (!repeat)
            return NULL;
        repeat->min = sign == '+';
        repeat->max = sign == '?' ? 1 : REGEX_UNBOUNDED;
        if (sign == '{' && !bounds_parse(p, repeat))
            return NULL;
        take(p, "?");
        if (!child_add(repeat, n, repeat_copies(repeat)))
            return NULL;
        n = repeat;
    }
    return n;
}

static struct regex_node *simplified(struct regex_node *n)
{
    bool has_one_child = n && n->last_child && !n->last_child->previous;
    return has_one_child ? n->last_child : n;
}

static struct regex_node *choice_parse(struct parser *p)
{
    struct regex_node *choice = node_new(p, REGEX_CHOICE);
    do {
        struct regex_node *sequence = node_new(p, REGEX_SEQUENCE);
        while (skip(p) && *p->at != '|' && *p->at != ')')
            if (!take_flags(p, ")") && !child_add(sequence, repeat_parse(p), 1))
                return NULL;
        if (!child_add(choice, simplified(sequence), 1))
            return NULL;
    } while (take(p, "|"));
    return simplified(choice);
}

bool regex_parse(struct regex_work *r, struct json pattern, struct regex_tree *tree)
{
    char *text = regex_decode(r, pattern, JSON_REGEX_PATTERN_MAX);
    if (!text)
        return false;
    struct parser p = {r, tree, text, text + json_length(pattern), .flags = UNICODE};
    tree->root = choice_parse(&p);
    bool valid = tree->root && p.at == p.end && !r->work->error;
    json_free(r->work, text);
    return valid;
}

void regex_tree_free(struct regex_work *r, struct regex_tree *tree)
{
    while (tree->allocated) {
        struct regex_node *n = tree->allocated;
        tree->allocated = n->next_allocated;
        pcre2_code_free(n->set.code);
        json_free(r->work, n);
        json_spend(r->work, NODE_FREE_COST);
    }
}
