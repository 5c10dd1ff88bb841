#include "site_remote.h"
#include <stdio.h>
#include "bus_codec.h"
#include "handover_record.h"
#include "numbers.h"
#include "release.h"
#include "resp_read.h"

#define PEERS_PER_SITE 6

static enum site_parsed reply_take(struct slice *rest, struct resp_value *reply)
{
    enum resp_read result = resp_value_take(rest, reply);
    if (result == READ_MORE && reply->number <= SITE_REPLIES_MAX)
        return SITE_INCOMPLETE;
    bool is_text = reply->is_string || reply->type == '+' || reply->type == '-';
    return result == READ_DONE && is_text ? SITE_PARSED : SITE_REFUSED;
}

static bool contains(struct slice text, const char *part)
{
    return memmem(text.data, text.len, part, strlen(part)) != NULL;
}

static void printable_append(char out[SITE_ERROR_SIZE], const char *start, struct slice text)
{
    size_t len = text.len < 160 ? text.len : 160;
    char *to = out + snprintf(out, SITE_ERROR_SIZE, "%.100s", start);
    for (size_t i = 0; i < len; i++)
        to[i] = text.data[i] >= ' ' && text.data[i] <= '~' ? (char)text.data[i] : '?';
    to[len] = '\0';
}

static bool field_take(struct site_remote *r, struct slice name, struct slice value)
{
    uint64_t number = 0;
    (void)parse_u64(value, &number);
    if (slice_equal_word(name, "breaks")) {
        struct slice id = handover_field_take(&value, ';');
        r->breaks = value;
        return value.data && (id.len == 0 || node_id_parse(id, r->breaks_replid));
    }
    if (slice_equal_word(name, "record"))
        return site_record_decode(value, &r->record);
    if (slice_equal_word(name, "moves"))
        r->moves = value;
    else if (slice_equal_word(name, "stored"))
        r->stored = number;
    else if (slice_equal_word(name, "settled"))
        r->settled = number;
    else if (slice_equal_word(name, "current"))
        r->current = number;
    else if (slice_equal_word(name, "obstacle"))
        printable_append(r->obstacle, "TRYAGAIN The standby cannot take over: ", value);
    else if (slice_equal_word(name, "inherited"))
        r->inherited = number;
    else if (slice_equal_word(name, "loading"))
        r->loading |= number != 0;
    else if (slice_equal_word(name, "master_link_status"))
        r->loading |= !slice_equal_word(value, "up");
    else if (slice_equal_word(name, "number_of_libraries"))
        r->libraries = number;
    else if (slice_equal_word(name, "repl_backlog_size"))
        r->backlog_bytes = number;
    else if (slice_equal_word(name, "second_repl_offset"))
        r->replid2_end = number;
    else if (slice_equal_word(name, "master_replid"))
        return node_id_parse(value, r->replid);
    else if (slice_equal_word(name, "master_replid2"))
        return node_id_parse(value, r->replid2);
    else if (slice_equal_word(handover_field_take(&value, '='), "keys") && value.data &&
             parse_u64(handover_field_take(&value, ','), &number))
        r->keys += number;
    return true;
}

static bool fields_take(struct site_remote *r, struct slice text)
{
    while (text.len > 0) {
        struct slice value = handover_field_take(&text, '\n');
        struct slice name = handover_field_take(&value, ':');
        if (value.data && !field_take(r, name, handover_field_take(&value, '\r')))
            return false;
    }
    return true;
}

static enum site_parsed refuse(struct slice text, char error[SITE_ERROR_SIZE])
{
    printable_append(error, "", text);
    return SITE_REFUSED;
}

enum site_parsed site_remote_parse(struct site_remote *r, struct slice replies, unsigned requests,
                                   char error[SITE_ERROR_SIZE])
{
    enum { AUTH, SITE, NODES, INFO, REPLIES };
    const struct slice invalid = slice_str("invalid reply (check the port and site-tls)");
    struct resp_value got[REPLIES] = {0}, watch = {0};
    unsigned last = requests & SITE_WITH_INFO ? INFO : NODES;
    for (unsigned i = requests & SITE_WITH_AUTH ? AUTH : SITE; i <= last; i++) {
        enum site_parsed parsed = reply_take(&replies, &got[i]);
        if (parsed != SITE_PARSED)
            return parsed == SITE_REFUSED ? refuse(invalid, error) : parsed;
        bool lacks = (i == SITE && contains(got[i].text, "nknown subcommand")) ||
                     contains(got[i].text, "cluster support disabled");
        if (got[i].type == '-' && i == AUTH && contains(got[i].text, "nknown command"))
            return refuse(slice_str("it has no AUTH command"),
                          error); /* its text quotes the password */
        if (got[i].type == '-' && !lacks)
            return refuse(got[i].text, error);
    }
    enum site_parsed watched =
        requests & SITE_WITH_WATCH ? reply_take(&replies, &watch) : SITE_PARSED;
    if (watched != SITE_PARSED)
        return watched == SITE_REFUSED ? refuse(invalid, error) : watched;
    if (release_is_too_old(got[INFO].text))
        return refuse(slice_str("it " RELEASE_TOO_OLD), error);
    node_list_free(&r->list);
    *r = (struct site_remote){.address = r->address};
    r->kind = got[NODES].type == '-'  ? SITE_REDIS
              : got[SITE].type == '-' ? SITE_REDIS_CLUSTER
                                      : SITE_SLOTWIRE;
    bool valid =
        replies.len == 0 && fields_take(r, got[SITE].text) && fields_take(r, got[INFO].text) &&
        (r->kind == SITE_REDIS ||
         node_list_parse(&r->list, (const char *)got[NODES].text.data, got[NODES].text.len));
    for (unsigned i = 0; valid && i < r->list.count; i++)
        valid = bus_name_valid((const uint8_t *)r->list.nodes[i].id);
    return valid ? SITE_PARSED : refuse(invalid, error);
}

struct site_address site_remote_address(const struct site_remote *r, unsigned node)
{
    struct site_address address = r->address;
    const struct listed_node *n = r->kind == SITE_REDIS ? NULL : &r->list.nodes[node];
    /* A cluster of one node does not know its own address. */
    if (n && (n->ip[0] || !n->myself)) {
        memcpy(address.host, n->ip, sizeof(address.host));
        address.port = n->port;
    }
    return address;
}

void site_remote_peers(const struct site_remote *r, char peers[SITE_PEERS_SIZE])
{
    unsigned added = site_peers_add(peers, &r->address);
    for (unsigned i = 0; i < r->list.count && added < PEERS_PER_SITE; i++) {
        const struct listed_node *n = &r->list.nodes[i];
        struct site_address address = site_remote_address(r, i);
        if (!n->failing && !n->handshake && !n->arbiter && !site_peers_has(peers, &address))
            added += site_peers_add(peers, &address);
    }
}

bool site_remote_is_isolated(const struct site_remote *r)
{
    unsigned suspected = 0;
    for (unsigned i = 0; i < r->list.count; i++)
        suspected += r->list.nodes[i].suspected;
    return r->kind == SITE_SLOTWIRE ? !r->stored : 2 * suspected > r->list.count;
}
