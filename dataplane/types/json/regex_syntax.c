/* The functions return NULL or false for invalid syntax, and after an error. */
#include "regex_syntax.h"

/* These admit everything within the crate's limits of 250 levels and 10 MB. */
#define DEPTH_MAX 250
#define HEIGHT_MAX (2 * DEPTH_MAX + 2)
#define EXPANDED_MAX 2000000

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
    const char *found = *p->at ? strchr(letters, *p->at) : NULL;
    p->at += found != NULL;
    return found ? (int)(found - letters) : -1;
}

static bool take_space(struct parser *p)
{
    const char *next = p->at;
    uint32_t c = regex_char_next(&next);
    bool is_space = c == ' ' || (c >= '\t' && c <= '\r') || c == 0x85 || c == 0xa0 || c == 0x1680 ||
                    (c >= 0x2000 && c <= 0x200a) || c == 0x2028 || c == 0x2029 || c == 0x202f ||
                    c == 0x205f || c == 0x3000;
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

/* Returns the number of digits. A value beyond 32 bits has none. */
static unsigned number_parse(struct parser *p, unsigned base, unsigned digits_max, uint32_t *value)
{
    unsigned count = 0;
    for (*value = 0; count < digits_max && skip(p); count++) {
        int digit = take_one_of(p, base == 10 ? "0123456789" : "0123456789abcdefABCDEF");
        if (digit < 0)
            break;
        uint64_t next = (uint64_t)*value * base + (unsigned)(digit < 16 ? digit : digit - 6);
        if (next >= UINT32_MAX)
            return 0;
        *value = (uint32_t)next;
    }
    return count;
}

static bool is_alnum(char c)
{
    return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* ---- nodes ---- */

static struct regex_node *node_new(struct parser *p, enum regex_kind kind)
{
    struct regex_node *n = regex_tick(p->work, 32) ? json_alloc(p->work->work, sizeof(*n)) : NULL;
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

static struct regex_node *dot_new(struct parser *p)
{
    struct regex_node *n = node_new(p, REGEX_CHAR);
    if (!n)
        return NULL;
    n->set.negated = true;
    for (const char *c = p->flags & DOT_ALL ? "" : p->flags & CRLF ? "\r\n" : "\n"; *c; c++)
        if (!member_add(n, literal_new(p, (uint8_t)*c)))
            return NULL;
    return n;
}

/* ---- escapes ---- */

static struct regex_node *hex_parse(struct parser *p, unsigned digits)
{
    uint32_t c;
    if (skip(p) && take(p, "{")) {
        if (number_parse(p, 16, UINT32_MAX, &c) == 0 || !take(p, "}"))
            return NULL;
    } else if (number_parse(p, 16, digits, &c) < digits ||
               (digits == 2 && c >= 0x80 && !(p->flags & UNICODE))) {
        return NULL;
    }
    return c > REGEX_CHAR_MAX || (c >= 0xd800 && c <= 0xdfff) ? NULL : literal_new(p, c);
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
    return (!braces || take(p, "}")) && regex_class_property(p->work, &n->set, name) ? n : NULL;
}

/* Parses a character or an escape sequence. */
static struct regex_node *primitive_parse(struct parser *p)
{
    static const char *const perl_classes[] = {"digit", "space", "word"};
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
    if ((i = take_one_of(p, "dswDSW")) >= 0)
        return perl_class_new(p, perl_classes[i % 3], i >= 3);
    if ((i = take_one_of(p, "aftnrv")) >= 0)
        return literal_new(p, (uint8_t) "\a\f\t\n\r\v"[i]);
    if ((i = take_one_of(p, "xuU")) >= 0)
        return hex_parse(p, 2u << i);
    if ((i = take_one_of(p, "pP")) >= 0)
        return property_parse(p, i == 1);
    if (p->at == p->end || is_alnum(*p->at) || (uint8_t)*p->at >= 0x80)
        return NULL;
    return literal_new(p, (uint8_t)*p->at++);
}

/* ---- bracketed classes ---- */

static struct regex_node *class_parse(struct parser *p);

/* After a bracket within a class. */
static struct regex_node *nested_parse(struct parser *p)
{
    struct parser ahead = *p;
    struct regex_node *n = take(&ahead, ":") ? node_new(p, REGEX_CHAR) : NULL;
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
        if (!end || n->set.kind != CLASS_RANGE || end->set.kind != CLASS_RANGE ||
            end->set.low < n->set.low)
            return NULL;
        n->set.high = end->set.low;
    }
    return n->set.unicode || n->set.kind != CLASS_RANGE || n->set.high < 0x80 ? n : NULL;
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
        enum regex_set_operator joins = take(p, "&&")   ? SET_INTERSECTION
                                        : take(p, "--") ? SET_DIFFERENCE
                                        : take(p, "~~") ? SET_SYMMETRIC
                                                        : SET_UNION;
        if (joins != SET_UNION) {
            struct regex_node *next = node_new(p, REGEX_CHAR);
            if (!next)
                return NULL;
            next->set.joins = joins;
            operand->set.next = &next->set;
            operand = next;
        } else if (!member_add(operand, take(p, "[") ? nested_parse(p) : range_parse(p))) {
            return NULL;
        }
    }
    p->depth--;
    return take(p, "]") ? n : NULL;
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

static bool group_name_parse(struct parser *p)
{
    if (*p->at == '>' || (*p->at >= '0' && *p->at <= '9'))
        return false;
    while (is_alnum(*p->at) || (uint8_t)*p->at >= 0x80 || (*p->at && strchr("_.[]", *p->at)))
        p->at++;
    return take(p, ">");
}

static struct regex_node *group_parse(struct parser *p)
{
    unsigned outer_flags = p->flags;
    if (!take_flags(p, ":")) {
        p->at++;
        if (skip(p) && (take(p, "?P<") || take(p, "?<")) && !group_name_parse(p))
            return NULL;
    }
    struct regex_node *n = ++p->depth <= DEPTH_MAX ? choice_parse(p) : NULL;
    p->depth--;
    p->flags = outer_flags;
    return take(p, ")") ? n : NULL;
}

static struct regex_node *atom_parse(struct parser *p)
{
    if (*p->at == '(')
        return group_parse(p);
    if (take_one_of(p, "?*+{") >= 0)
        return NULL;
    int end = take_one_of(p, "^$");
    if (end >= 0)
        return look_new(p, end + (!(p->flags & MULTILINE) ? LOOK_TEXT_START
                                  : p->flags & CRLF       ? LOOK_CRLF_START
                                                          : LOOK_LINE_START));
    struct regex_node *n = take(p, "[")   ? class_parse(p)
                           : take(p, ".") ? dot_new(p)
                                          : primitive_parse(p);
    /* Without Unicode a class matches bytes, and it must not match a part of a character. */
    if (n && !n->set.unicode && n->set.kind != CLASS_RANGE &&
        regex_class_has(p->work, &n->set, 0x80))
        return NULL;
    return n;
}

static bool count_parse(struct parser *p, uint32_t *count)
{
    while (take_space(p))
        continue;
    bool valid = number_parse(p, 10, UINT32_MAX, count) > 0;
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
        uint32_t copies = repeat->max == REGEX_UNBOUNDED ? repeat->min : repeat->max;
        n = child_add(repeat, n, copies > 0 ? copies : 1) ? repeat : NULL;
    }
    return n;
}

static struct regex_node *simplified(struct regex_node *n)
{
    return n && n->last_child && !n->last_child->previous ? n->last_child : n;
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
        json_spend(r->work, 30);
    }
}
