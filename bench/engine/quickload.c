/* A load generator that needs less CPU time than the node. Its clients (clients.h) send prebuilt
 * segments over any port type that the node supports. It sets all keys, then takes one sample per
 * kind of request, at maximum throughput or at a fixed rate. usage() describes the output.
 *
 * One polling lcore; the EAL main thread only waits. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "clients.h"
#include "clock.h"
#include "eal.h"
#include "log.h"
#include "port_open.h"
#include "port_vlan.h"
#include "quickload.h"
#include "rng.h"

struct options {
    const char *nic, *lcores;
    unsigned vlan; /* 0: none */
    bool huge, help;
    struct quickload_options load;
};

static void usage(void)
{
    puts("slotwire-quickload --nic SPEC --ip ADDR --server ADDR [--port 6379] [--vlan 0]\n"
         "  [--lcores 1-1] [--huge] [--connections 50] [--keys 100000] [--value-bytes 32]\n"
         "  [--mix get] [--order uniform] [--pipeline 1] [--rate 0] [--seconds 2] [--rounds 1]\n"
         "--nic: a port, as in the node's nic directive. The node must not require a password.\n"
         "--huge: use hugepages. Faster, and required for a NIC without an IOMMU.\n"
         "--lcores: the one CPU to run on; it should not be one of the node's CPUs.\n"
         "--mix: get, set, set-ex (SET with a TTL), ping, or a read:write percentage (90:10).\n"
         "--order: the key distribution, uniform or zipf (exponent 0.99).\n"
         "--rate: requests per second, sent even if the node falls behind; 0 for the maximum.\n"
         "--mix, --order, --pipeline and --rate accept lists. A round takes one sample of\n"
         "--seconds for each combination.\n"
         "\n"
         "Output, one line per sample:\n"
         "  mix, pipeline, rate   the sample's settings\n"
         "  per_second            replies per second\n"
         "  p50 p99 p99.9 max     latency in microseconds, from the scheduled send time\n"
         "  busy                  fraction of the time that the generator was busy\n"
         "  batch                 average replies per poll that received packets\n"
         "  out                   clients stalled by packet loss");
}

/* The heading goes to stderr, so that stdout stays machine-readable. */
static void columns_print(void)
{
    fputs("          mix pipeline rate per_second p50 p99 p99.9 max busy batch out\n", stderr);
}

static bool wrong(const char *option, const char *value)
{
    fprintf(stderr, "invalid value for --%s: '%s'\n", option, value);
    return false;
}

static bool number_parse(const char *text, double *number)
{
    char *end;
    *number = strtod(text, &end);
    return end != text && *end == '\0' && *number >= 0 && *number < 1e12;
}

static bool rates_parse(struct quickload_options *l, char *list)
{
    l->rate_count = 0;
    for (char *word = strtok(list, ","); word != NULL; word = strtok(NULL, ",")) {
        if (l->rate_count == QUICKLOAD_RATES_MAX || !number_parse(word, &l->rates[l->rate_count++]))
            return wrong("rate", word);
    }
    return l->rate_count > 0;
}

static bool address_parse(const char *option, const char *text, struct ip_addr *a)
{
    return (ip_addr_parse(text, a, NULL) && ip_addr_is4(a)) || wrong(option, text);
}

static bool port_parse(const char *text, unsigned *port)
{
    return request_number_parse(text, port) && (*port <= UINT16_MAX || wrong("port", text));
}

static bool connections_parse(const char *text, unsigned *connections)
{
    return request_number_parse(text, connections) &&
           (*connections <= CLIENTS_MAX || wrong("connections", text));
}

static bool vlan_parse(const char *text, unsigned *vlan)
{
    return request_number_parse(text, vlan) && (*vlan <= PORT_VLAN_MAX || wrong("vlan", text));
}

static bool load_option_take(int c, struct quickload_options *l)
{
    switch (c) {
    case 'i':
        return address_parse("ip", optarg, &l->ip);
    case 's':
        return address_parse("server", optarg, &l->server);
    case 't':
        return (number_parse(optarg, &l->seconds) && l->seconds > 0) || wrong("seconds", optarg);
    case 'r':
        return rates_parse(l, optarg);
    default:
        return request_kinds_take(&l->kinds, c, optarg);
    }
}

static bool option_take(int c, struct options *o)
{
    struct quickload_options *l = &o->load;
    switch (c) {
    case 'n':
        o->nic = optarg;
        return true;
    case 'l':
        o->lcores = optarg;
        return true;
    case 'h':
        o->huge = true;
        return true;
    case 'H':
        o->help = true;
        return true;
    case 'P':
        return port_parse(optarg, &l->port);
    case 'V':
        return vlan_parse(optarg, &o->vlan);
    case 'c':
        return connections_parse(optarg, &l->connections);
    case 'k':
        return request_number_parse(optarg, &l->keys);
    case 'v':
        return request_number_parse(optarg, &l->value_bytes);
    case 'R':
        return request_number_parse(optarg, &l->rounds);
    default:
        return load_option_take(c, l);
    }
}

static bool parse_options(int argc, char **argv, struct options *o)
{
    static const struct option longs[] = {
        {"nic", 1, 0, 'n'},         {"ip", 1, 0, 'i'},      {"server", 1, 0, 's'},
        {"port", 1, 0, 'P'},        {"lcores", 1, 0, 'l'},  {"huge", 0, 0, 'h'},
        {"connections", 1, 0, 'c'}, {"keys", 1, 0, 'k'},    {"value-bytes", 1, 0, 'v'},
        {"mix", 1, 0, 'm'},         {"order", 1, 0, 'o'},   {"pipeline", 1, 0, 'p'},
        {"rate", 1, 0, 'r'},        {"seconds", 1, 0, 't'}, {"rounds", 1, 0, 'R'},
        {"vlan", 1, 0, 'V'},        {"help", 0, 0, 'H'},    {0, 0, 0, 0}};
    int c;
    while ((c = getopt_long(argc, argv, "", longs, NULL)) != -1) {
        if (!option_take(c, o))
            return false;
    }
    if (o->help)
        return true;
    if (optind < argc)
        fprintf(stderr, "unexpected argument '%s'\n", argv[optind]);
    else if (o->nic == NULL || o->load.ip.w[3] == 0 || o->load.server.w[3] == 0)
        fputs("--nic, --ip and --server are required\n", stderr);
    else
        return true;
    return false;
}

static struct port *port_begin(const struct options *o, struct eal *eal, char err[PORT_ERROR_SIZE])
{
    static uint8_t rss_key[RSS_KEY_SIZE];
    char ip[IP_ADDR_TEXT_SIZE]; /* a software port derives its MAC address from it */
    ip_addr_format(&o->load.ip, ip);
    struct eal_options eal_options = {.nic = o->nic,
                                      .lcores = o->lcores,
                                      .packet_buffers = 32768,
                                      .mtu = CLIENTS_MTU,
                                      .file_prefix = "",
                                      .hugepages = o->huge ? HUGEPAGES_YES : HUGEPAGES_NO};
    struct port_options port_options = {.nic = o->nic,
                                        .fault = "",
                                        .mac = "",
                                        .ip = ip,
                                        .mtu = CLIENTS_MTU,
                                        .vlan = (uint16_t)o->vlan,
                                        .rss_key = rss_key};
    random_secret(rss_key, sizeof(rss_key));
    return eal_start(&eal_options, eal, err) ? port_open(&port_options, eal, err) : NULL;
}

static void options_begin(struct options *o)
{
    *o = (struct options){.lcores = "1-1",
                          .load = {.port = 6379,
                                   .seconds = 2,
                                   .rounds = 1,
                                   .connections = 50,
                                   .keys = 100000,
                                   .value_bytes = 32,
                                   .rate_count = 1,
                                   .kinds = {.mixes = {{"get", REQUEST_GET, 0}},
                                             .mix_count = 1,
                                             .order_count = 1,
                                             .pipelines = {1},
                                             .pipeline_count = 1}}};
}

int main(int argc, char **argv)
{
    static struct options options;
    static struct quickload load;
    static struct eal eal;
    char err[PORT_ERROR_SIZE];
    options_begin(&options);
    if (!parse_options(argc, argv, &options)) {
        fputs("Run slotwire-quickload --help for the options.\n", stderr);
        return 2;
    }
    if (options.help) {
        usage();
        return 0;
    }
    clock_init();
    (void)log_open(NULL, LOG_LEVEL_WARNING);
    config_publish(config_new());
    struct port *port = port_begin(&options, &eal, err);
    if (port == NULL) {
        fprintf(stderr, "quickload: %s\n", err);
        return 1;
    }
    load.options = options.load;
    load.queue = port_queue_get(port, 0);
    columns_print();
    eal_lcore_launch(&eal, 0, quickload_run, &load);
    eal_lcores_join(&eal);
    port_close(port);
    eal_stop(&eal);
    return load.failed;
}
