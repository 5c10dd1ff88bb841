#include "prometheus.h"
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define INTEGER_MAX 9e18 /* fits into long long */

/* Offsets refer to page->bytes. */
struct metric {
    uint32_t hash;
    size_t name_at, name_len;
    size_t first_line, last_line;
};

struct line {
    size_t at, len;
    size_t next; /* of the same metric; 0: none */
};

static struct metric *metric_at(const struct prometheus_page *page, size_t index)
{
    return (struct metric *)page->metrics.data + index;
}

static struct line *line_at(const struct prometheus_page *page, size_t index)
{
    return (struct line *)page->lines.data + index;
}

static void append(struct text *t, const char *string)
{
    text_append(t, string, strlen(string));
}

/* Records the bytes from at to the end as a line. Returns its index. */
static size_t line_add(struct prometheus_page *page, size_t at)
{
    const struct line line = {.at = at, .len = page->bytes.len - at};
    text_append(&page->lines, (const char *)&line, sizeof(line));
    return page->lines.len / sizeof(line) - 1;
}

/* FNV-1a. */
static uint32_t name_hash(const char *name)
{
    uint32_t hash = 2166136261u;
    for (; *name != '\0'; name++)
        hash = (hash ^ (uint8_t)*name) * 16777619u;
    return hash;
}

bool prometheus_metric(struct prometheus_page *page, const char *name, enum prometheus_type type,
                       const char *help)
{
    static const char *const types[] = {"gauge", "counter", "histogram"};
    struct metric metric = {.hash = name_hash(name), .name_len = strlen(name)};
    size_t count = page->metrics.len / sizeof(metric);
    /* A metric that is selected again is usually a recent one. */
    for (page->current = count; page->current-- > 0;) {
        const struct metric *m = metric_at(page, page->current);
        if (m->hash == metric.hash && m->name_len == metric.name_len &&
            memcmp(page->bytes.data + m->name_at, name, m->name_len) == 0)
            return false;
    }
    size_t at = page->bytes.len;
    metric.name_at = at + strlen("# HELP " PROMETHEUS_PREFIX);
    text_printf(&page->bytes,
                "# HELP " PROMETHEUS_PREFIX "%s %s\n# TYPE " PROMETHEUS_PREFIX "%s %s\n", name,
                help, name, types[type]);
    metric.first_line = metric.last_line = line_add(page, at);
    text_append(&page->metrics, (const char *)&metric, sizeof(metric));
    page->current = count;
    return true;
}

size_t prometheus_label(struct prometheus_page *page, const char *name, struct slice value)
{
    struct text *t = &page->labels;
    size_t mark = t->len;
    text_printf(t, "%c%s=\"", mark == 0 ? '{' : ',', name);
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        if (c < ' ' || c > '~' || c == '%')
            text_printf(t, "%%%02X", c);
        else if (c == '"' || c == '\\')
            text_printf(t, "\\%c", c);
        else
            text_append(t, (const char *)&c, 1);
    }
    append(t, "\"");
    return mark;
}

void prometheus_labels_reset(struct prometheus_page *page, size_t mark)
{
    page->labels.len = mark;
}

void prometheus_sample(struct prometheus_page *page, const char *suffix, double value)
{
    struct metric *m = metric_at(page, page->current);
    struct text *t = &page->bytes;
    size_t at = t->len;
    /* prometheus_finish() inserts the name. */
    append(t, suffix);
    text_append(t, page->labels.data, page->labels.len);
    append(t, page->labels.len > 0 ? "} " : " ");
    if (value > -INTEGER_MAX && value < INTEGER_MAX && value == (double)(long long)value)
        text_printf(t, "%lld\n", (long long)value);
    else
        text_printf(t, "%.15g\n", value);
    size_t index = line_add(page, at);
    line_at(page, m->last_line)->next = index;
    m->last_line = index;
}

void prometheus_finish(struct prometheus_page *page, struct text *out)
{
    for (size_t i = 0; i < page->metrics.len / sizeof(struct metric); i++) {
        const struct metric *m = metric_at(page, i);
        const struct line *line = line_at(page, m->first_line);
        text_append(out, page->bytes.data + line->at, line->len);
        while (line->next != 0) {
            line = line_at(page, line->next);
            append(out, PROMETHEUS_PREFIX);
            text_append(out, page->bytes.data + m->name_at, m->name_len);
            text_append(out, page->bytes.data + line->at, line->len);
        }
    }
    free(page->metrics.data);
    free(page->lines.data);
    free(page->bytes.data);
    free(page->labels.data);
    *page = (struct prometheus_page){0};
}
