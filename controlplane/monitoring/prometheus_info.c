#include "prometheus_info.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "metrics.h"

#define NAME_SIZE 96 /* of a field; longer names are truncated */
#define CYCLES 0

enum kind { GAUGE, COUNTER, FLAG, TEXT, AUTO };

static const struct field_rule {
    const char *pattern, *name;
    enum kind kind;
    double divisor;
} field_rules[] = {
#define ROW(prefix, name, label)
#define FIELD(pattern, name, kind, divisor) {pattern, name, kind, divisor},
#include "prometheus_fields.def"
#undef ROW
#undef FIELD
};

static const struct row_rule {
    const char *prefix, *name, *label;
} row_rules[] = {
#define ROW(prefix, name, label) {prefix, name, label},
#define FIELD(pattern, name, kind, divisor)
#include "prometheus_fields.def"
#undef ROW
#undef FIELD
};

struct converter {
    struct prometheus_page *page;
    uint64_t tsc_hz;
    const char *row_label; /* of the current line; NULL for a plain field */
    struct text samples;   /* of the current line: an array of struct sample */
};

struct sample {
    size_t metric;
    struct slice label; /* the value of a text; empty for a number */
};

/* A field, or a column of a row. */
struct field {
    char key[2 * NAME_SIZE]; /* matched against the rules */
    char row[NAME_SIZE];     /* as INFO names it; "" for a plain field */
    char name[NAME_SIZE];
    struct slice value;
};

/* ---- text ---- */

/* Removes the bytes up to the first separator, and the separator, from *rest. Returns the bytes. */
static struct slice take_until(struct slice *rest, char separator)
{
    const uint8_t *at = rest->len > 0 ? memchr(rest->data, separator, rest->len) : NULL;
    struct slice taken = slice_from(rest->data, at != NULL ? (size_t)(at - rest->data) : rest->len);
    size_t used = taken.len + (at != NULL);
    *rest = slice_from(rest->data + used, rest->len - used);
    return taken;
}

static bool starts_with(struct slice s, const char *prefix)
{
    return s.len >= strlen(prefix) && memcmp(s.data, prefix, strlen(prefix)) == 0;
}

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

/* Copies a name, with '_' for each byte that a metric name cannot contain. */
static void name_copy(char to[NAME_SIZE], struct slice from)
{
    size_t len = from.len < NAME_SIZE ? from.len : NAME_SIZE - 1;
    for (size_t i = 0; i < len; i++) {
        uint8_t c = from.data[i];
        to[i] = is_digit(c) || (c >= 'a' && c <= 'z') ? (char)c : '_';
    }
    to[len] = '\0';
}

/* Accepts a decimal number, optionally followed by '%'. */
static bool number_parse(struct slice text, double *number)
{
    char copy[64], *end;
    if (text.len == 0 || text.len >= sizeof(copy))
        return false;
    memcpy(copy, text.data, text.len);
    copy[text.len - (text.data[text.len - 1] == '%')] = '\0';
    if (copy[strspn(copy, "-.0123456789")] != '\0')
        return false;
    *number = strtod(copy, &end);
    return end != copy && *end == '\0';
}

/* ---- fields ---- */

/* Stores the text that the pattern's '*' matched in *wild. */
static bool pattern_matches(const char *pattern, const char *key, struct slice *wild)
{
    for (; *pattern == *key && *key != '\0'; pattern++)
        key++;
    *wild = slice_from(key, 0);
    if (*pattern != '*')
        return *pattern == *key;
    size_t len = strlen(key), suffix_len = strlen(++pattern);
    wild->len = len - suffix_len;
    return len >= suffix_len && strcmp(key + wild->len, pattern) == 0;
}

/* Returns the description of a counter in metrics.def, or NULL for another field. */
static const char *counter_help(const struct field *f)
{
    const char *name = strncmp(f->key, "total_", 6) == 0 ? f->key + 6 : f->key;
    for (int id = 0; id < METRIC_COUNT && f->row[0] == '\0'; id++) {
        if (strcmp(metric_name((enum metric_id)id), name) == 0)
            return metric_help((enum metric_id)id);
    }
    return NULL;
}

/* Selects the field's metric. Returns false if an earlier field has provided the same quantity. */
static bool metric_select(struct converter *c, const struct field *f, const char *stem,
                          enum kind kind)
{
    char name[4 * NAME_SIZE], help[1024];
    const char *meaning = counter_help(f);
    bool is_row = f->row[0] != '\0', counts = kind == COUNTER || (kind == AUTO && meaning != NULL);
    /* The per-lcore rows have these names. */
    if (!is_row && strncmp(stem, "lcore_", 6) == 0)
        stem += 6;
    if (strncmp(stem, PROMETHEUS_PREFIX, strlen(PROMETHEUS_PREFIX)) == 0)
        stem += strlen(PROMETHEUS_PREFIX);
    snprintf(name, sizeof(name), "%s%s", stem, kind == TEXT ? "_info" : counts ? "_total" : "");
    snprintf(help, sizeof(help), "%s%s(INFO %s%s%s)", meaning ? meaning : "", meaning ? " " : "",
             f->row, is_row ? " " : "", f->name);
    return prometheus_metric(c->page, name, counts ? PROMETHEUS_COUNTER : PROMETHEUS_GAUGE, help) ||
           is_row;
}

/* Records a sample of the selected metric. Returns false if the line has provided it already. */
static bool sample_is_new(struct converter *c, struct slice label)
{
    const struct sample sample = {c->page->current, label};
    const struct sample *earlier = (const struct sample *)c->samples.data;
    for (size_t i = 0; i < c->samples.len / sizeof(sample); i++) {
        if (earlier[i].metric == sample.metric && slice_equal(earlier[i].label, label))
            return false;
    }
    text_append(&c->samples, (const char *)&sample, sizeof(sample));
    return true;
}

/* One invalid, reserved or repeated label name would make Prometheus reject the whole page. */
static bool label_name_is_usable(const struct converter *c, const char *name)
{
    return name[0] != '\0' && !is_digit((uint8_t)name[0]) && strncmp(name, "__", 2) != 0 &&
           (c->row_label == NULL || strcmp(name, c->row_label) != 0);
}

static void text_convert(struct converter *c, const struct field *f)
{
    if (!label_name_is_usable(c, f->name) || !metric_select(c, f, f->key, TEXT) ||
        !sample_is_new(c, f->value))
        return;
    size_t mark = prometheus_label(c->page, f->name, f->value);
    prometheus_sample(c->page, "", 1);
    prometheus_labels_reset(c->page, mark);
}

static void field_convert(struct converter *c, const struct field *f)
{
    const struct field_rule *rule = field_rules;
    char stem[3 * NAME_SIZE];
    struct slice wild;
    double number;
    if (pattern_matches("*_human", f->key, &wild))
        return;
    while (!pattern_matches(rule->pattern, f->key, &wild))
        rule++;
    if (rule->kind == FLAG) {
        number = slice_equal_word(f->value, "ok") || slice_equal_word(f->value, "up") ||
                 slice_equal_word(f->value, "yes");
    } else if (rule->kind == TEXT || !number_parse(f->value, &number)) {
        text_convert(c, f);
        return;
    }
    int before = (int)strcspn(rule->name, "*");
    snprintf(stem, sizeof(stem), "%.*s%.*s%s", before, rule->name, (int)wild.len,
             (const char *)wild.data, rule->name + before + (rule->name[before] == '*'));
    if (!slice_equal_word(f->value, "-1")) /* which means "none" in any unit */
        number /= rule->divisor == CYCLES ? (double)c->tsc_hz : rule->divisor;
    if (metric_select(c, f, stem, rule->kind) && sample_is_new(c, slice_str("")))
        prometheus_sample(c->page, "", number);
}

/* ---- rows ---- */

/* Finds the label of a row's line, such as "0" in "db0". Returns false for a plain field. */
static bool row_identify(struct slice name, struct slice value, struct field *f,
                         struct row_rule *rule)
{
    if (memchr(value.data, '=', value.len) == NULL)
        return false;
    for (size_t i = 0; i < count_of(row_rules); i++) {
        if (starts_with(name, row_rules[i].prefix)) {
            *rule = row_rules[i];
            name_copy(f->row, slice_str(rule->prefix));
            return true;
        }
    }
    size_t len = name.len;
    while (len > 0 && is_digit(name.data[len - 1]))
        len--;
    name_copy(f->row, slice_from(name.data, len));
    *rule = (struct row_rule){f->row, f->row, f->row};
    return len > 0 && len < name.len && len < NAME_SIZE;
}

/* A Unix socket's path, the last column of its listener, may contain commas. */
static struct slice column_take(struct slice *columns, const char *name)
{
    bool is_path = strcmp(name, "bind") == 0 && starts_with(*columns, "/");
    return take_until(columns, is_path ? '\n' : ',');
}

static void row_convert(struct converter *c, struct field *f, const struct row_rule *rule,
                        struct slice columns)
{
    while (columns.len > 0) {
        name_copy(f->name, take_until(&columns, '='));
        f->value = column_take(&columns, f->name);
        snprintf(f->key, sizeof(f->key), "%.*s_%s", NAME_SIZE - 1, rule->name, f->name);
        field_convert(c, f);
    }
}

static void line_convert(struct converter *c, struct slice line)
{
    struct slice value = line, name = take_until(&value, ':');
    struct field f;
    struct row_rule rule;
    if (name.len == 0 || name.len == line.len || name.data[0] == '#')
        return;
    if (value.len == 0 && starts_with(name, "latency_percentiles_usec_"))
        return; /* latency-tracking-info-percentiles is empty */
    c->samples.len = 0;
    if (row_identify(name, value, &f, &rule)) {
        if (!label_name_is_usable(c, rule.label))
            return;
        size_t skip = strlen(rule.prefix);
        size_t mark =
            prometheus_label(c->page, rule.label, slice_from(name.data + skip, name.len - skip));
        c->row_label = rule.label;
        row_convert(c, &f, &rule, value);
        c->row_label = NULL;
        prometheus_labels_reset(c->page, mark);
        return;
    }
    f.row[0] = '\0';
    f.value = value;
    name_copy(f.name, name);
    name_copy(f.key, name);
    field_convert(c, &f);
}

void prometheus_from_info(struct prometheus_page *page, struct slice info, uint64_t tsc_hz)
{
    struct converter c = {.page = page, .tsc_hz = tsc_hz};
    while (info.len > 0) {
        struct slice line = take_until(&info, '\n');
        line.len -= line.len > 0 && line.data[line.len - 1] == '\r';
        line_convert(&c, line);
    }
    free(c.samples.data);
}
