#include "http_status_page.h"
#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "cluster_domains.h"
#include "cluster_print.h"
#include "control.h"
#include "http_routes.h"
#include "sync_status.h"

/* Debian 12's ccache does not notice a change of an embedded file, unless it runs the preprocessor.
 * The name __TIME__ in this comment makes it do so. */
static const unsigned char html[] = {
#embed "status_page/page.html" suffix(, 0)
};
static const unsigned char style[] = {
#embed "status_page/page.css"
};
static const unsigned char script[] = {
#embed "status_page/page.js"
};

constexpr size_t DIGEST_TEXT_SIZE = (SHA256_DIGEST_LENGTH + 2) / 3 * 4 + 1; /* in base64 */
constexpr size_t HEADERS_SIZE = 512;

char status_page_headers[HEADERS_SIZE];

/* Returns false if OpenSSL is out of memory. */
static bool digest_print(unsigned char text[DIGEST_TEXT_SIZE], struct slice content)
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    return SHA256(content.data, content.len, digest) &&
           EVP_EncodeBlock(text, digest, sizeof(digest)) > 0;
}

/* The policy admits only the page's own style and script. */
static bool headers_write(void)
{
    unsigned char style_digest[DIGEST_TEXT_SIZE], script_digest[DIGEST_TEXT_SIZE];
    if (!digest_print(style_digest, slice_from(style, sizeof(style))) ||
        !digest_print(script_digest, slice_from(script, sizeof(script))))
        return false;
    snprintf(status_page_headers, HEADERS_SIZE,
             "Content-Security-Policy: default-src 'none'; style-src 'sha256-%s'; "
             "script-src 'sha256-%s'; connect-src 'self'; img-src data:; base-uri 'none'; "
             "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"
             "Referrer-Policy: no-referrer\r\n",
             style_digest, script_digest);
    return true;
}

/* Appends the HTML up to the end tag, and then the element's content. Returns the remaining HTML.
 */
static const char *element_fill(struct text *body, const char *from, const char *end_tag,
                                struct slice content)
{
    const char *end = strstr(from, end_tag);
    CHECK(end != nullptr);
    text_append(body, from, (size_t)(end - from));
    text_append(body, (const char *)content.data, content.len);
    return end;
}

enum http_status http_serve_status(void *routes, const struct http_request *request,
                                   struct text *body)
{
    if (!headers_write())
        return HTTP_UNAVAILABLE;
    const char *rest = (const char *)html;
    rest = element_fill(body, rest, "</style>", slice_from(style, sizeof(style)));
    rest = element_fill(body, rest, "</script>", slice_from(script, sizeof(script)));
    text_append(body, rest, strlen(rest));
    return HTTP_OK;
}

/* Writes "domain ID NAME" for each node, and "risk NAME quorum" or "risk NAME ID CAUSE" for what
 * the loss of a domain would stop. */
static void domains_print(const struct cluster *cluster, struct text *text)
{
    struct domain_map map;
    if (!cluster_domains_map(cluster, &map))
        return;
    for (uint32_t i = 0; i < map.count; i++)
        text_try_printf(text, "domain %s %s\n", cluster->nodes[i]->id, map.nodes[i].domain_name);
    for (uint32_t domain = 0; domain < map.domain_count; domain++) {
        struct domain_risk risk = domain_risk(&map, domain);
        if (risk.stops_quorum)
            text_try_printf(text, "risk %s quorum\n", map.names[domain]);
        for (uint32_t i = 0; risk.stops_shards > 0 && i < map.count; i++) {
            enum shard_fate fate = domain_shard_risk(&map, i, domain);
            if (fate != SHARD_SERVES)
                text_try_printf(text, "risk %s %s %s\n", map.names[domain], cluster->nodes[i]->id,
                                shard_fate_text(fate));
        }
    }
    domain_map_free(&map);
}

/* Returns why a failover of this primary could lose acknowledged writes, or nullptr. */
static const char *protection_obstacle(const struct cluster *cluster,
                                       const struct cluster_node *primary,
                                       const struct sync_record *record)
{
    if (!record || !record->on) {
        const char *obstacle = cluster_sync_obstacle(cluster, primary);
        return obstacle ? obstacle : "synchronous replication has not started";
    }
    if (record->mode == SYNC_MODE_NO)
        return "its primary has sync-replication no";
    return record->member_count > 1 ? nullptr : "no replica is in sync";
}

/* Writes "protected ID REPLICAS" or "unprotected ID CAUSE" for each primary with slots whose record
 * this node is sure to receive. */
static void protection_print(const struct cluster *cluster, struct text *text)
{
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct cluster_node *node = cluster->nodes[i];
        if (!node_has_slots(node) || (cluster->node_count > SYNC_TELL_ALL_NODES_MAX &&
                                      node != cluster_shard_of(cluster->self)))
            continue;
        const struct sync_record *record = cluster_sync_record(cluster, node->shard_id);
        const char *obstacle = protection_obstacle(cluster, node, record);
        if (obstacle)
            text_try_printf(text, "unprotected %s %s\n", node->id, obstacle);
        else
            text_try_printf(text, "protected %s %" PRIu32 "\n", node->id, record->member_count - 1);
    }
}

enum http_status http_serve_nodes(void *arg, const struct http_request *request, struct text *body)
{
    const struct http_routes *routes = arg;
    const struct cluster *cluster = control_cluster(routes->control);
    struct text text = {0};
    if (cluster == NULL)
        return HTTP_OK;
    cluster_print_nodes(cluster, &text);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct cluster_node *node = cluster->nodes[i];
        text_try_printf(&text, "offset %s %" PRIu64 "\n", node->id, node->offset);
        if (node_is_listed(cluster, node))
            text_try_printf(&text, "voter %s\n", node->id);
        if (node->arbiter)
            text_try_printf(&text, "arbiter %s\n", node->id);
    }
    domains_print(cluster, &text);
    protection_print(cluster, &text);
    if (!text.failed)
        text_append(body, text.data, text.len);
    free(text.data);
    return text.failed ? HTTP_UNAVAILABLE : HTTP_OK;
}
