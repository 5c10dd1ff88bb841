#include "regex_class.h"
#include <stdio.h>

#define CASED_MAX 0x1ffffu /* later planes have no letters with case */
#define KELVIN_SIGN 0x212au
#define LONG_S 0x17fu
#define NAME_BYTES 64
#define CATEGORY_LEN_MAX 2 /* of a general category's short name */
#define ASCII_END 0x80u
#define CASE_BIT 0x20u /* set in lower-case ASCII letters */
#define PCRE_MATCH_TICKS 16
#define PCRE_FOLD_TICKS 4 /* for each character of a range */

#define UTF8_BYTES_MAX 4
#define UTF8_TWO_BYTES_END 0x800u
#define UTF8_THREE_BYTES_END 0x10000u
#define UTF8_TAIL_MARK 0x80u
#define UTF8_TAIL_MASK 0x3fu
#define UTF8_TAIL_BITS 6

static const struct regex_named {
    const char *name;
    const char ranges[10];    /* pairs of ASCII characters */
    const char *beyond_ascii; /* UTS 18, annex C */
} named_classes[] = {
    {"word", "azAZ09__", "\\p{Alphabetic}|[\\p{M}\\p{Nd}\\p{Pc}\\x{200c}\\x{200d}]"},
    {"digit", "09", "\\p{Nd}"},
    {"space", "\t\r  ", "\\p{White_Space}"},
    {"alnum", "azAZ09", NULL},
    {"alpha", "azAZ", NULL},
    {"ascii", "\0\177", NULL},
    {"blank", "\t\t  ", NULL},
    {"cntrl", "\0\37\177\177", NULL},
    {"graph", "!~", NULL},
    {"lower", "az", NULL},
    {"print", " ~", NULL},
    {"punct", "!/:@[`{~", NULL},
    {"upper", "AZ", NULL},
    {"xdigit", "09afAF", NULL},
};

/* PCRE2 knows only the short names of the general categories. */
static const char categories[] =
    " letter=l casedletter=l& lc=l& uppercaseletter=lu lowercaseletter=ll titlecaseletter=lt"
    " modifierletter=lm otherletter=lo mark=m combiningmark=m nonspacingmark=mn spacingmark=mc"
    " enclosingmark=me number=n decimalnumber=nd digit=nd letternumber=nl othernumber=no"
    " punctuation=p punct=p connectorpunctuation=pc dashpunctuation=pd openpunctuation=ps"
    " closepunctuation=pe initialpunctuation=pi finalpunctuation=pf otherpunctuation=po symbol=s"
    " mathsymbol=sm currencysymbol=sc modifiersymbol=sk othersymbol=so separator=z"
    " spaceseparator=zs lineseparator=zl paragraphseparator=zp other=c control=cc cntrl=cc"
    " format=cf privateuse=co unassigned=cn assigned=^cn ";

/* Ignoring case extends these properties to the members of the second that have a case mapping.
 * PCRE2 does not expose case folding, so this is an approximation. */
static const char other_cases[] =
    " lu=l& ll=l& upper=cased uppercase=cased lower=cased lowercase=cased ";

bool regex_class_named(struct regex_class *set, struct slice name)
{
    for (size_t i = 0; i < count_of(named_classes); i++) {
        if (slice_equal(name, slice_str(named_classes[i].name))) {
            set->kind = CLASS_NAMED;
            set->named = &named_classes[i];
            return true;
        }
    }
    return false;
}

/* Copies the name's value in the table to `to`. Returns false if it has none. */
static bool table_find(const char *table, const char *name, char *to)
{
    char key[NAME_BYTES + 2] = " ";
    size_t len = strlen(name);
    memcpy(mempcpy(key + 1, name, len), "=", 2);
    const char *value = strstr(table, key);
    if (!value)
        return false;
    value += len + 2;
    *(char *)mempcpy(to, value, strcspn(value, " ")) = '\0';
    return true;
}

static pcre2_code *code_of(struct regex_work *r, const char *pattern)
{
    return regex_pcre_compile(r, slice_str(pattern), PCRE2_ANCHORED);
}

static bool is_ascii_letter(uint32_t c)
{
    uint32_t lower = c | CASE_BIT;
    return lower >= 'a' && lower <= 'z';
}

/* Applies the loose matching of UAX 44, and turns "!=" and ":" into "=". */
static bool name_normalise(struct regex_class *set, struct slice name, char *to)
{
    size_t len = 0;
    for (size_t i = 0; i < name.len && len < NAME_BYTES - 1; i++) {
        uint8_t c = name.data[i];
        bool begins_not_equal = c == '!' && i + 1 < name.len && name.data[i + 1] == '=';
        bool is_ignored = c == ' ' || c == '_' || c == '-';
        if (begins_not_equal)
            set->negated = !set->negated;
        else if (c == ':' || c == '=')
            to[len++] = '=';
        else if (is_ascii_letter(c))
            to[len++] = (char)(c | CASE_BIT);
        else if (!is_ignored)
            return false;
    }
    to[len] = '\0';
    return true;
}

static bool is_category_property(const char *name)
{
    return strcmp(name, "gc") == 0 || strcmp(name, "generalcategory") == 0;
}

/* Yi is the only script whose name is as short as that of a general category. */
static bool may_be_script(const char *value)
{
    return strlen(value) > CATEGORY_LEN_MAX || strcmp(value, "yi") == 0;
}

static bool property_compile(struct regex_work *r, struct regex_class *set, const char *property,
                             const char *value)
{
    char pattern[3 * NAME_BYTES];
    snprintf(pattern, sizeof(pattern), "\\p{%s:%s}", property, value);
    set->code = code_of(r, pattern);
    return set->code != NULL;
}

bool regex_class_property(struct regex_work *r, struct regex_class *set, struct slice name)
{
    char text[NAME_BYTES], other[NAME_BYTES], pattern[3 * NAME_BYTES], *value = text;
    if (!name_normalise(set, name, text))
        return false;
    set->kind = CLASS_PROPERTY;
    char *equals = strchr(text, '=');
    if (equals) {
        *equals = '\0';
        value = equals + 1;
    }
    if (strncmp(value, "is", strlen("is")) == 0)
        value += strlen("is");
    table_find(categories, value, value);
    if (equals && !is_category_property(text))
        return property_compile(r, set, text, value);
    /* PCRE2 would take a bare script name for Script_Extensions. */
    if (!equals && may_be_script(value) && property_compile(r, set, "sc", value))
        return true;
    if (set->caseless && table_find(other_cases, value, other))
        snprintf(pattern, sizeof(pattern), "\\p{%s}|(?=\\p{%s})\\p{CWCM}", value, other);
    else
        snprintf(pattern, sizeof(pattern), "\\p{%s}", value);
    set->code = code_of(r, pattern);
    return set->code != NULL;
}

static size_t encoded_len(uint32_t c)
{
    if (c < ASCII_END)
        return 1;
    if (c < UTF8_TWO_BYTES_END)
        return 2;
    if (c < UTF8_THREE_BYTES_END)
        return 3;
    return UTF8_BYTES_MAX;
}

static bool code_has(struct regex_work *r, const pcre2_code *code, uint32_t c)
{
    static const uint8_t lead_marks[] = {[1] = 0, [2] = 0xc0, [3] = 0xe0, [4] = 0xf0};
    uint8_t text[UTF8_BYTES_MAX];
    size_t len = encoded_len(c);
    for (size_t i = len - 1; i > 0; i--, c >>= UTF8_TAIL_BITS)
        text[i] = (uint8_t)(UTF8_TAIL_MARK | (c & UTF8_TAIL_MASK));
    text[0] = (uint8_t)(lead_marks[len] | c);
    return code && regex_tick(r, PCRE_MATCH_TICKS) &&
           regex_pcre_match(r, code, slice_from(text, len));
}

/* For a range or a named class. */
static bool is_listed(const struct regex_class *set, uint32_t c)
{
    if (set->kind == CLASS_RANGE)
        return c >= set->low && c <= set->high;
    for (const char *pair = set->named->ranges; pair[1]; pair += 2)
        if (c >= (uint8_t)pair[0] && c <= (uint8_t)pair[1])
            return true;
    return false;
}

/* Returns true if any case of the lower-case ASCII letter is listed. */
static bool letter_is_listed(const struct regex_class *set, uint32_t lower)
{
    if (is_listed(set, lower) || is_listed(set, lower ^ CASE_BIT))
        return true;
    if (lower == 'k')
        return is_listed(set, KELVIN_SIGN);
    return lower == 's' && is_listed(set, LONG_S);
}

static bool is_cased_range_beyond_ascii(const struct regex_class *set)
{
    return set->kind == CLASS_RANGE && set->high >= ASCII_END && set->low <= CASED_MAX;
}

static bool other_case_is_listed(struct regex_work *r, struct regex_class *set, uint32_t c)
{
    if (c >= ASCII_END && !set->unicode)
        return false;
    if (is_ascii_letter(c))
        return letter_is_listed(set, c | CASE_BIT);
    if (c == KELVIN_SIGN)
        return letter_is_listed(set, 'k');
    if (c == LONG_S)
        return letter_is_listed(set, 's');
    if (c < ASCII_END || !is_cased_range_beyond_ascii(set))
        return false;
    /* PCRE2 looks up each character of the range. */
    uint32_t high = set->high < CASED_MAX ? set->high : CASED_MAX;
    if (!set->code && regex_tick(r, PCRE_FOLD_TICKS * (size_t)(high - set->low))) {
        char pattern[NAME_BYTES];
        snprintf(pattern, sizeof(pattern), "(?i)[\\x{%x}-\\x{%x}]", set->low, high);
        set->code = code_of(r, pattern);
    }
    return code_has(r, set->code, c);
}

static bool list_has(struct regex_work *r, struct regex_class *member, uint32_t c)
{
    bool has = false;
    for (; member && regex_tick(r, 1); member = member->next) {
        if (member->joins == SET_UNION)
            has = has || regex_class_has(r, member, c);
        else if (member->joins == SET_SYMMETRIC)
            has = has != regex_class_has(r, member, c);
        else
            has = has && regex_class_has(r, member, c) == (member->joins == SET_INTERSECTION);
    }
    return has;
}

bool regex_class_has(struct regex_work *r, struct regex_class *set, uint32_t c)
{
    bool has;
    if (set->kind == CLASS_LIST) {
        has = list_has(r, set->members, c);
    } else if (set->kind == CLASS_PROPERTY) {
        has = code_has(r, set->code, c);
    } else if (set->kind == CLASS_NAMED && set->beyond_ascii && c >= ASCII_END) {
        if (!set->code)
            set->code = code_of(r, set->named->beyond_ascii);
        has = code_has(r, set->code, c);
    } else {
        has = is_listed(set, c) || (set->caseless && other_case_is_listed(r, set, c));
    }
    return has != set->negated;
}
