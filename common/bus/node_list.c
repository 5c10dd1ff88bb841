#include "node_list.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "numbers.h"

enum field {
    FIELD_ID,
    FIELD_ADDRESS,
    FIELD_FLAGS,
    FIELD_PRIMARY,
    FIELD_PING_SENT,
    FIELD_EPOCH = 6,
    FIELD_LINK,
    FIELDS_BEFORE_SLOTS
};

static bool number_parse(const char *text, size_t len, unsigned max, unsigned *value)
{
    int64_t number;
    if (!parse_i64(slice_from(text, len), &number) || number < 0 || number > max)
        return false;
    *value = (unsigned)number;
    return true;
}

bool slot_range_parse(const char *text, unsigned *first, unsigned *last)
{
    size_t len = strcspn(text, "-");
    const char *end = text[len] ? text + len + 1 : text;
    return number_parse(text, len, SLOTS - 1, first) &&
           number_parse(end, strlen(end), SLOTS - 1, last) && *first <= *last;
}

bool node_address_parse(const char *text, char host[NODE_HOST_SIZE], unsigned *port)
{
    const char *colon = strrchr(text, ':');
    if (!colon || !number_parse(colon + 1, strlen(colon + 1), UINT16_MAX, port))
        return false;
    size_t len = (size_t)(colon - text);
    if (len >= 2 && text[0] == '[' && colon[-1] == ']') {
        text++;
        len -= 2;
    }
    if (len >= NODE_HOST_SIZE)
        return false;
    memcpy(host, text, len);
    host[len] = '\0';
    return true;
}

/* IP:PORT@BUS_PORT[,HOSTNAME[,NAME=VALUE...]] */
static bool address_parse(struct listed_node *node, char *text)
{
    char *address = strsep(&text, ",");
    if (text)
        snprintf(node->hostname, sizeof(node->hostname), "%s", strsep(&text, ","));
    char *bus_port = strchr(address, '@');
    if (bus_port) {
        *bus_port++ = '\0';
        (void)number_parse(bus_port, strlen(bus_port), UINT16_MAX, &node->bus_port);
    }
    return node_address_parse(address, node->ip, &node->port) &&
           node_address_parse(address, node->internal_ip, &node->internal_port);
}

static void flags_parse(struct listed_node *node, char *text)
{
    bool is_confirmed = false;
    while (text) {
        const char *flag = strsep(&text, ",");
        node->myself |= strcmp(flag, "myself") == 0;
        node->primary |= strcmp(flag, "master") == 0;
        node->handshake |= strcmp(flag, "handshake") == 0;
        node->no_failover |= strcmp(flag, "nofailover") == 0;
        node->failing |= strncmp(flag, "fail", 4) == 0;
        is_confirmed |= strcmp(flag, "fail") == 0;
        /* Arbiters have this flag so that clients ignore them, but they keep their address. */
        if (strcmp(flag, "noaddr") == 0)
            *(node->ip[0] && node->primary ? &node->arbiter : &node->failing) = true;
    }
    node->suspected = node->failing && !is_confirmed;
}

/* [SLOT->-ID] or [SLOT-<-ID] */
static bool open_slot_parse(struct node_list *list, const char *word)
{
    if (!number_parse(word + 1, strcspn(word + 1, "-"), SLOTS - 1, &list->open_slot))
        return false;
    uint8_t *bitmap = strstr(word, "-<-") ? list->importing : list->migrating;
    bitmap[list->open_slot / 8] |= (uint8_t)(1u << list->open_slot % 8);
    return true;
}

static bool slots_parse(struct node_list *list, const char *word)
{
    unsigned first, last;
    if (word[0] == '[')
        return open_slot_parse(list, word);
    if (!slot_range_parse(word, &first, &last))
        return false;
    for (unsigned slot = first; slot <= last; slot++) {
        if (list->owners[slot] != NODE_NONE)
            return false;
        list->owners[slot] = (uint16_t)list->count;
        list->nodes[list->count].slots++;
    }
    return true;
}

static bool line_parse(struct node_list *list, char *line)
{
    struct listed_node *node = &list->nodes[list->count];
    char *fields[FIELDS_BEFORE_SLOTS];
    for (unsigned i = 0; i < FIELDS_BEFORE_SLOTS; i++)
        if (!(fields[i] = strsep(&line, " ")))
            return false;
    if (strlen(fields[FIELD_ID]) != NODE_ID_SIZE - 1 || !address_parse(node, fields[FIELD_ADDRESS]))
        return false;
    memcpy(node->id, fields[FIELD_ID], NODE_ID_SIZE);
    snprintf(node->primary_id, sizeof(node->primary_id), "%s", fields[FIELD_PRIMARY]);
    flags_parse(node, fields[FIELD_FLAGS]);
    node->ping_sent_ms = strtoull(fields[FIELD_PING_SENT], NULL, 10);
    node->epoch = strtoull(fields[FIELD_EPOCH], NULL, 10);
    node->connected = strcmp(fields[FIELD_LINK], "connected") == 0;
    if (node->myself)
        list->myself = list->count;
    while (line)
        if (!slots_parse(list, strsep(&line, " ")))
            return false;
    list->count++;
    return true;
}

bool node_list_parse(struct node_list *list, const char *text, size_t len)
{
    size_t lines = 1;
    for (size_t i = 0; i < len; i++)
        lines += text[i] == '\n';
    list->nodes = lines <= NODE_LIST_MAX ? calloc(lines, sizeof(*list->nodes)) : NULL;
    list->count = 0;
    list->myself = NODE_NONE;
    list->open_slot = SLOTS;
    memset(list->migrating, 0, sizeof(list->migrating));
    memset(list->importing, 0, sizeof(list->importing));
    memset(list->owners, 0xff, sizeof(list->owners));
    char *copy = strndup(text, len);
    bool ok = copy && list->nodes;
    for (char *rest = copy; ok && rest;) {
        char *line = strsep(&rest, "\n");
        ok = line[0] == '\0' || line_parse(list, line);
    }
    free(copy);
    if (ok && list->myself != NODE_NONE)
        return true;
    node_list_free(list);
    return false;
}

void node_list_internal_read(struct node_list *list, const char *cluster_info)
{
    static const char field[] = "\ncluster_internal_addresses:"; /* ID=IP:PORT,... */
    const char *at = strstr(cluster_info, field);
    if (!at)
        return;
    at += strlen(field);
    for (size_t len; (len = strcspn(at, ",\r\n")) > 0; at += len + (at[len] == ',')) {
        char item[NODE_ID_SIZE + NODE_HOST_SIZE], *address = item;
        snprintf(item, sizeof(item), "%.*s", (int)len, at);
        unsigned index = node_list_find(list, strsep(&address, "="));
        if (address && index != NODE_NONE)
            (void)node_address_parse(address, list->nodes[index].internal_ip,
                                     &list->nodes[index].internal_port);
    }
}

void node_list_free(struct node_list *list)
{
    free(list->nodes);
    list->nodes = NULL;
    list->count = 0;
}

unsigned node_list_find(const struct node_list *list, const char *id)
{
    for (unsigned i = 0; i < list->count; i++)
        if (strcmp(list->nodes[i].id, id) == 0)
            return i;
    return NODE_NONE;
}
