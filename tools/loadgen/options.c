#include "options.h"
#include <errno.h>
#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "eal.h"
#include "file_line.h"
#include "numbers.h"
#include "port_spec.h"
#include "template.h"
#include "version.h"

#define OPTIONS_MAX 64
#define TIMEOUT_DEFAULT_S 60
#define DRAIN_TIMEOUT_DEFAULT_S 10

static const char usage[] =
    "Usage: slotwire-loadgen --nic PORT --ip ADDRESS/PREFIX --server ADDRESS\n"
    "                        [option ...]\n"
    "       slotwire-loadgen --nic kernel --server ADDRESS [option ...]\n"
    "\n"
    "Loads a slotwire, Redis or Valkey server or cluster, and prints the throughput,\n"
    "the latency and its own utilisation. With DPDK it needs a port of its own,\n"
    "prepared as for a node, and an unused IP address. slotwire doctor, with the same\n"
    "--nic, --ip, --lcores and --mtu, checks the host and counts the hugepages.\n"
    "Kernel sockets need no preparation. Ctrl-C ends the run early.\n"
    "\n"
    "SET and --fill overwrite the keys from key:0000000 upwards.\n"
    "\n"
    "The exit code is 1 after an error reply, a timeout, a hang of the server or,\n"
    "without --cluster, a lost connection. It is 2 for an invalid argument.\n"
    "\n"
    "  --nic PORT           As the node's nic directive, such as pci:0000:3b:00.0,\n"
    "                       or kernel.\n"
    "  --ip ADDRESS/PREFIX  The generator's IPv4 or IPv6 address.\n"
    "  --server ADDRESS     The server's address, in the same family.\n"
    "  --port PORT          The server's port (default 6379).\n"
    "  --cluster            Find the primaries through this server, route by slot,\n"
    "                       and follow redirections and failovers.\n"
    "  --gateway ADDRESS    The router, for a server in another subnet.\n"
    "  --mtu BYTES          The MTU (default 1500).\n"
    "  --vlan ID            Tag the frames for this VLAN.\n"
    "  --mac ADDRESS        The MAC address (default: the port's own).\n"
    "  --lcores CPUS        A count, or a list of CPUs such as 2-5 (default 1-1).\n"
    "                       With DPDK, each polls one queue and uses a whole CPU.\n"
    "  --huge               Require hugepages. Otherwise only a NIC uses free ones.\n"
    "  --packet-buffers N   Packet buffers per lcore (default: as for a node).\n"
    "  --connections COUNT  Connections of all lcores together (default 50), with\n"
    "                       --cluster to each primary.\n"
    "  --addresses COUNT    Use up to 8 IPv4 addresses from --ip upwards, for more\n"
    "                       than 28,000 connections.\n"
    "  --pipeline COUNT     Commands in flight per connection (default 1).\n"
    "  --rate REQUESTS      Offer this many requests per second in an open loop.\n"
    "                       Latency counts from the time at which a request was due.\n"
    "                       By default, each connection sends as fast as it can.\n"
    "  --seconds SECONDS    The duration of the measurement (default 5).\n"
    "  --warmup SECONDS     Run this long before the measurement (default 0).\n"
    "  --await-replies      Extend the measurement until the requests in flight have\n"
    "                       been answered. For short runs of slow commands.\n"
    "  --command COMMAND    get (default), set, ping, or any command, such as\n"
    "                       'HSET hash:# field __data__'. Each # is a random number\n"
    "                       from 1000000 upwards, __data__ a value, and __ttl__ a\n"
    "                       TTL. Up to 32 commands form a mix if any has a --weight.\n"
    "  --weight WEIGHT      The preceding command's share of the mix (default 1).\n"
    "  --keys COUNT         The number of keys, or of values of # (default 100000).\n"
    "                       Above 10 million, numbers have 10 digits instead of 7.\n"
    "  --zipf EXPONENT      Draw keys by Zipf's law, such as 0.99 (default: uniform).\n"
    "  --value-bytes RANGE  The size of values, as BYTES or MIN-MAX (default 32).\n"
    "  --ttl RANGE          The TTL for set and __ttl__, as SECONDS or MIN-MAX.\n"
    "  --seed NUMBER        Selects the random sequences (default 42).\n"
    "  --fill               Set every key once, and exit.\n"
    "  --each               With --fill, instead run each command that has a # once\n"
    "                       for every number.\n"
    "  --template COMMAND   Instead of --command: a command with quotes and escapes\n"
    "                       as in redis-cli, such as 'SET \"my key:__key__\" __data__'.\n"
    "                       Each connection sends up to 64 templates in order.\n"
    "  --repeat COUNT       Send the preceding template this often in each cycle.\n"
    "  --key-order ORDER    How the preceding template draws each __key__: random\n"
    "                       (default), sequential, gaussian or zipf.\n"
    "  --key-range MIN-MAX  The numbers for __key__ (default: 1 to --keys).\n"
    "  --key-slices         Give each connection its own share of that range.\n"
    "  --stagger            Start the connections at different points of the cycle.\n"
    "  --random-values      Fill the templates' values with random bytes.\n"
    "  --requests COUNT     End after this many templates on each connection, or\n"
    "                       after --seconds.\n"
    "  --print              Write those requests to standard output, and exit.\n"
    "  --json FILE          Write the results as JSON; - is standard output.\n"
    "  --hdr FILE           Write the latencies in HdrHistogram's percentile format.\n"
    "  --timeout SECONDS    The limit for opening the connections, and for a wait\n"
    "                       without progress (default 60, and 10 at the end).\n"
    "  --hold               Open the connections and leave them idle.\n"
    "  --user NAME          The ACL user.\n"
    "  --pass-file FILE     Read the password from the first line of this file. The\n"
    "                       default is $SLOTWIRE_PASSWORD or $REDISCLI_AUTH.\n"
    "  --askpass            Prompt for the password.\n"
    "  --tls                Use TLS 1.3, without verifying the server's certificate.\n"
    "  --cert FILE          The client certificate. Implies --tls.\n"
    "  --key FILE           Its private key (default: the --cert file).\n"
    "  -h, --help           Print this text.\n"
    "  --version            Print the version.\n"
    "\n"
    "Examples:\n"
    "  slotwire-loadgen --nic pci:0000:3b:00.0 --ip 192.0.2.20/24 \\\n"
    "      --server 192.0.2.10 --fill\n"
    "  slotwire-loadgen --nic pci:0000:3b:00.0 --ip 192.0.2.20/24 \\\n"
    "      --server 192.0.2.10 --lcores 2-5 --connections 200 --pipeline 16\n"
    "  slotwire-loadgen --nic kernel --server 192.0.2.10 --cluster --rate 50000 \\\n"
    "      --warmup 2 --command get --weight 9 --command set --zipf 0.99 --json -\n";

/* The arguments that need further parsing. */
struct texts {
    const char *server, *gateway, *pass_file;
    const char *template_option; /* the name of an option that requires --template */
    bool askpass, each, help, version, weighted, has_keys, has_key_range;
};

/* One of the pointers after the name is set. The limits apply to numbers, reals and ranges. */
struct option_row {
    const char *name;
    const char **text;
    unsigned *number, min, max;
    double *real;
    struct mix_range *range;
    struct mix_plan *command, *weight;
    struct cycle_plan *step, *repeat, *key_order;
    bool *flag;
    bool *given; /* set if the option appears; may be NULL */
    bool needs_template;
};

__attribute__((format(printf, 1, 2), noreturn)) static void usage_fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("slotwire-loadgen: ", stderr);
    vfprintf(stderr, format, args);
    fputs("; see --help\n", stderr);
    va_end(args);
    exit(2);
}

static unsigned number_parse(const struct option_row *row, struct slice part, const char *value)
{
    uint64_t number;
    if (!parse_u64(part, &number) || number < row->min || number > row->max)
        usage_fail("--%s must be %u to %u, not '%s'", row->name, row->min, row->max, value);
    return (unsigned)number;
}

static struct mix_range range_parse(const struct option_row *row, const char *value)
{
    size_t len = strcspn(value, "-");
    unsigned min = number_parse(row, slice_from(value, len), value);
    unsigned max = value[len] == '-' ? number_parse(row, slice_str(value + len + 1), value) : min;
    if (min > max)
        usage_fail("--%s must begin with the lower limit, not '%s'", row->name, value);
    return (struct mix_range){min, max};
}

static void command_add(struct mix_plan *mix, const char *text)
{
    if (text[strspn(text, " ")] == '\0')
        usage_fail("--command is empty");
    if (mix->command_count == MIX_COMMANDS_MAX)
        usage_fail("--command may be given at most %d times", MIX_COMMANDS_MAX);
    mix->commands[mix->command_count].text = text;
    mix->commands[mix->command_count++].weight = 1;
}

static void step_add(struct cycle_plan *cycle, const char *text)
{
    struct template_parts parts;
    const char *failure = template_compile(&parts, text);
    template_free(&parts);
    if (failure != NULL)
        usage_fail("%s", failure);
    if (cycle->step_count == CYCLE_STEPS_MAX)
        usage_fail("--template may be given at most %d times", CYCLE_STEPS_MAX);
    cycle->steps[cycle->step_count++] = (struct cycle_step){.text = text, .repeat = 1};
}

static struct cycle_step *step_last(const struct option_row *row, struct cycle_plan *cycle)
{
    if (cycle->step_count == 0)
        usage_fail("--%s must follow a --template", row->name);
    return &cycle->steps[cycle->step_count - 1];
}

static enum key_order key_order_parse(const char *value)
{
    static const char *const names[] = {[KEY_ORDER_RANDOM] = "random",
                                        [KEY_ORDER_SEQUENTIAL] = "sequential",
                                        [KEY_ORDER_GAUSSIAN] = "gaussian",
                                        [KEY_ORDER_ZIPF] = "zipf"};
    for (unsigned i = 0; i < count_of(names); i++) {
        if (strcmp(value, names[i]) == 0)
            return (enum key_order)i;
    }
    usage_fail("--key-order must be random, sequential, gaussian or zipf, not '%s'", value);
}

static void option_store(const struct option_row *row, const char *value)
{
    if (row->flag != NULL) {
        *row->flag = true;
    } else if (row->text != NULL) {
        *row->text = value;
    } else if (row->range != NULL) {
        *row->range = range_parse(row, value);
    } else if (row->command != NULL) {
        command_add(row->command, value);
    } else if (row->weight != NULL) {
        if (row->weight->command_count == 0)
            usage_fail("--weight must follow a --command");
        row->weight->commands[row->weight->command_count - 1].weight =
            number_parse(row, slice_str(value), value);
    } else if (row->step != NULL) {
        step_add(row->step, value);
    } else if (row->repeat != NULL) {
        step_last(row, row->repeat)->repeat = number_parse(row, slice_str(value), value);
    } else if (row->key_order != NULL) {
        step_last(row, row->key_order)->key_order = key_order_parse(value);
    } else if (row->real != NULL) {
        if (!parse_double(slice_str(value), row->real) || *row->real < 0 || *row->real > row->max)
            usage_fail("--%s must be 0 to %u, not '%s'", row->name, row->max, value);
    } else {
        *row->number = number_parse(row, slice_str(value), value);
    }
}

/* Stores each argument through its row. The first row is also that of -h. */
static void rows_apply(int argc, char **argv, const struct option_row *rows, unsigned count,
                       struct texts *t)
{
    enum { FIRST = 256 }; /* above the short options */
    struct option longs[OPTIONS_MAX + 1] = {0};
    for (unsigned i = 0; i < count; i++)
        longs[i] = (struct option){rows[i].name, rows[i].flag == NULL, NULL, FIRST + (int)i};
    for (int c; (c = getopt_long(argc, argv, "h", longs, NULL)) != -1;) {
        if (c == '?')
            usage_fail("invalid arguments");
        const struct option_row *row = &rows[c == 'h' ? 0 : c - FIRST];
        option_store(row, optarg);
        if (row->given != NULL)
            *row->given = true;
        if (row->needs_template)
            t->template_option = row->name;
    }
    if (optind < argc)
        usage_fail("unexpected argument '%s'", argv[optind]);
}

static void arguments_read(int argc, char **argv, struct loadgen_options *o, struct texts *t)
{
    struct cycle_plan *cycle = &o->plan.cycle;
    const struct option_row rows[] = {
        {"help", .flag = &t->help},
        {"version", .flag = &t->version},
        {"nic", .text = &o->nic},
        {"ip", .text = &o->ip_text},
        {"server", .text = &t->server},
        {"port", .number = &o->plan.port, 1, 65535},
        {"gateway", .text = &t->gateway},
        {"mtu", .number = &o->mtu, 576, 9600},
        {"vlan", .number = &o->vlan, 0, 4094},
        {"mac", .text = &o->mac},
        {"lcores", .text = &o->lcores},
        {"huge", .flag = &o->huge},
        {"packet-buffers", .number = &o->packet_buffers, 1024, 4194304},
        {"connections", .number = &o->plan.connections, 1, 1000000},
        {"addresses", .number = &o->addresses, 1, LOADGEN_ADDRESSES_MAX},
        {"pipeline", .number = &o->plan.pipeline, 1, 1024},
        {"cluster", .flag = &o->plan.cluster},
        {"rate", .real = &o->plan.rate, .max = 1000000000},
        {"seconds", .real = &o->seconds, .max = 1000000000},
        {"warmup", .real = &o->warmup_s, .max = 1000000000},
        {"command", .command = &o->plan.mix},
        {"weight", .weight = &o->plan.mix, .min = 1, .max = 1000000, .given = &t->weighted},
        {"keys", .number = &o->plan.mix.keys, 1, MIX_KEYS_MAX, .given = &t->has_keys},
        {"zipf", .real = &o->plan.mix.zipf, .max = 10},
        {"value-bytes", .range = &o->plan.mix.value_bytes, .max = 512u << 20},
        {"ttl", .range = &o->plan.mix.ttl_s, .min = 1, .max = 1000000000},
        {"seed", .number = &o->plan.seed, 0, UINT32_MAX},
        {"fill", .flag = &o->plan.mix.fill},
        {"each", .flag = &t->each},
        {"await-replies", .flag = &o->await_replies},
        {"template", .step = cycle},
        {"repeat", .repeat = cycle, .min = 1, .max = 1000000},
        {"key-order", .key_order = cycle},
        {"key-range", .range = &cycle->keys, .max = CYCLE_KEY_MAX, .given = &t->has_key_range,
         .needs_template = true},
        {"key-slices", .flag = &cycle->key_slices, .needs_template = true},
        {"stagger", .flag = &cycle->stagger, .needs_template = true},
        {"random-values", .flag = &cycle->random_values, .needs_template = true},
        {"requests", .number = &cycle->requests, 1, UINT32_MAX, .needs_template = true},
        {"print", .flag = &o->print, .needs_template = true},
        {"json", .text = &o->json},
        {"hdr", .text = &o->hdr},
        {"timeout", .number = &o->plan.timeout_s, 1, 86400},
        {"hold", .flag = &o->hold},
        {"user", .text = &o->plan.user},
        {"pass-file", .text = &t->pass_file},
        {"askpass", .flag = &t->askpass},
        {"tls", .flag = &o->plan.tls},
        {"cert", .text = &o->plan.cert_file},
        {"key", .text = &o->plan.key_file},
    };
    static_assert(count_of(rows) <= OPTIONS_MAX, "increase OPTIONS_MAX");
    rows_apply(argc, argv, rows, count_of(rows), t);
}

/* Without a weight, a repeated --command overrides the earlier ones, as other options do. */
static void commands_override(struct mix_plan *mix, const struct texts *t)
{
    if (mix->command_count > 1 && !t->weighted && !t->each) {
        fputs("slotwire-loadgen: using only the last --command; a mix needs a --weight\n", stderr);
        mix->commands[0] = mix->commands[mix->command_count - 1];
        mix->command_count = 1;
    }
}

static void addresses_parse(struct loadgen_options *o, const struct texts *t)
{
    if (!ip_addr_parse(o->ip_text, &o->ip, &o->prefix))
        usage_fail("--ip must be an address such as 192.0.2.20/24, not '%s'", o->ip_text);
    bool is4 = ip_addr_is4(&o->ip);
    if (!ip_addr_parse(t->server, &o->plan.server, NULL) || ip_addr_is4(&o->plan.server) != is4)
        usage_fail("--server must be an address in the family of --ip, not '%s'", t->server);
    if (t->gateway != NULL &&
        (!ip_addr_parse(t->gateway, &o->gateway, NULL) || ip_addr_is4(&o->gateway) != is4))
        usage_fail("--gateway must be an address in the family of --ip, not '%s'", t->gateway);
    if (t->gateway == NULL &&
        !ip_addr_prefix_equal(&o->ip, &o->plan.server, o->prefix + (is4 ? 96 : 0)))
        usage_fail("%s is outside the subnet of --ip, and --gateway is missing", t->server);
    if (o->addresses > 1 && (!is4 || o->ip.b[15] + o->addresses > 256))
        usage_fail("--addresses needs IPv4 addresses that differ only in the last byte");
}

static void network_parse(struct loadgen_options *o, const struct texts *t)
{
    struct port_spec spec;
    char err[PORT_SPEC_ERROR_SIZE];
    o->kernel = o->nic != NULL && strcmp(o->nic, "kernel") == 0;
    if (o->nic == NULL || (o->ip_text == NULL && !o->kernel) || t->server == NULL)
        usage_fail("--nic, --ip and --server are required, or --nic kernel and --server");
    if (o->kernel) {
        if (o->ip_text != NULL || t->gateway != NULL || o->mac[0] != '\0' || o->vlan != 0 ||
            o->addresses != 1 || o->mtu != 1500 || o->huge)
            usage_fail("--nic kernel takes no --ip, --gateway, --mac, --vlan, --addresses, --mtu "
                       "or --huge");
        if (!ip_addr_parse(t->server, &o->plan.server, NULL))
            usage_fail("--server must be an IP address, not '%s'", t->server);
        return;
    }
    if (!port_spec_parse(o->nic, &spec, err))
        usage_fail("%s", err);
    o->is_device = spec.kind == PORT_KIND_PCI || spec.kind == PORT_KIND_VMBUS;
    addresses_parse(o, t);
}

static void lcores_parse(struct loadgen_options *o)
{
    char err[EAL_ERROR_SIZE];
    if (o->lcores == NULL) /* a container may not have CPU 1 */
        o->lcores = eal_lcores_check("1-1", err) > 0 ? "1-1" : "1";
    o->lcore_count = (unsigned)eal_lcores_check(o->lcores, err);
    if (o->lcore_count == 0)
        usage_fail("%s", err);
    if (o->lcore_count > o->plan.connections)
        usage_fail("--connections must be at least the number of lcores");
}

static void templates_check(const struct loadgen_options *o, const struct texts *t)
{
    const struct load_plan *plan = &o->plan;
    if (plan->cycle.step_count == 0) {
        if (t->template_option != NULL)
            usage_fail("--%s requires --template", t->template_option);
        return;
    }
    if (plan->mix.command_count > 0 || plan->mix.fill || plan->mix.zipf > 0 || plan->cluster)
        usage_fail("--template excludes --command, --fill, --zipf and --cluster");
    if (plan->cycle.requests > 0 && (plan->rate > 0 || o->warmup_s > 0))
        usage_fail("--requests excludes --rate and --warmup");
    if (o->print && plan->cycle.requests == 0)
        usage_fail("--print requires --requests");
}

/* Applies the options that templates share with commands. Those without an effect are no error,
 * because a script may pass the same options to all its runs. */
static void templates_complete(struct load_plan *plan, const struct texts *t)
{
    plan->cycle.value_bytes = plan->mix.value_bytes;
    if (!t->has_key_range)
        plan->cycle.keys = (struct mix_range){1, plan->mix.keys};
    else if (t->has_keys)
        fputs("slotwire-loadgen: ignoring --keys, because --key-range is given\n", stderr);
    if (plan->cycle.step_count > 0 && plan->mix.ttl_s.max > 0)
        fputs("slotwire-loadgen: ignoring --ttl; write the TTL into the --template\n", stderr);
}

static void combinations_check(const struct loadgen_options *o)
{
    const struct mix_plan *mix = &o->plan.mix;
    if (o->seconds == 0)
        usage_fail("--seconds must be a positive number");
    if (mix->fill && (o->hold || o->warmup_s > 0))
        usage_fail("--fill and --%s exclude each other", o->hold ? "hold" : "warmup");
    if (o->await_replies && (o->plan.rate > 0 || o->warmup_s > 0 || o->plan.cluster))
        usage_fail("--await-replies excludes --rate, --warmup and --cluster");
    if (o->json != NULL && o->hdr != NULL && strcmp(o->json, o->hdr) == 0)
        usage_fail("--json and --hdr need different files");
    if (o->plan.key_file != NULL && o->plan.cert_file == NULL)
        usage_fail("--key requires --cert; the number of keys is --keys");
    for (unsigned i = 0; i < mix->command_count; i++) {
        if (mix->ttl_s.max == 0 && strstr(mix->commands[i].text, " __ttl__") != NULL)
            usage_fail("__ttl__ requires --ttl");
    }
}

static struct slice password_from_file(const char *path, char buffer[LOADGEN_PASSWORD_SIZE])
{
    FILE *file = fopen(path, "r");
    if (file == NULL)
        usage_fail("cannot read %s: %s", path, strerror(errno));
    struct slice text = slice_from(buffer, fread(buffer, 1, LOADGEN_PASSWORD_SIZE, file));
    fclose(file);
    struct slice line = file_line_take(&text);
    if (line.len == 0 || line.len >= LOADGEN_PASSWORD_SIZE - 4)
        usage_fail("the first line of %s is empty or too long for a password", path);
    return line;
}

static struct slice password_get(struct loadgen_options *o, const struct texts *t)
{
    if (t->pass_file != NULL && !t->askpass)
        return password_from_file(t->pass_file, o->password);
    const char *password = t->askpass ? getpass("Password: ") : getenv("SLOTWIRE_PASSWORD");
    if (password == NULL)
        password = getenv("REDISCLI_AUTH");
    return slice_str(password != NULL ? password : "");
}

void loadgen_options_parse(int argc, char **argv, struct loadgen_options *o)
{
    struct texts t = {0};
    struct config *node_defaults = config_new();
    *o = (struct loadgen_options){.mac = "",
                                  .mtu = 1500,
                                  .addresses = 1,
                                  .packet_buffers = (unsigned)node_defaults->packet_buffers,
                                  .seconds = 5,
                                  .plan = {.mix = {.keys = 100000, .value_bytes = {32, 32}},
                                           .port = 6379,
                                           .connections = 50,
                                           .pipeline = 1,
                                           .seed = 42}};
    config_free(node_defaults);
    arguments_read(argc, argv, o, &t);
    commands_override(&o->plan.mix, &t);
    o->plan.drain_timeout_s = o->plan.timeout_s;
    if (o->plan.timeout_s == 0) {
        o->plan.timeout_s = TIMEOUT_DEFAULT_S;
        o->plan.drain_timeout_s = DRAIN_TIMEOUT_DEFAULT_S;
    }
    if (t.help || t.version) {
        fputs(t.help ? usage : "slotwire-loadgen " SLOTWIRE_VERSION "\n", stdout);
        exit(0);
    }
    templates_check(o, &t);
    templates_complete(&o->plan, &t);
    if (o->print)
        return;
    if (t.each && !o->plan.mix.fill)
        usage_fail("--each requires --fill");
    if (o->plan.mix.fill && !t.each) /* a script may pass the same options to fill and to measure */
        o->plan.mix.command_count = 0;
    if (o->plan.mix.command_count == 0)
        command_add(&o->plan.mix, "get");
    network_parse(o, &t);
    lcores_parse(o);
    combinations_check(o);
    o->plan.tls |= o->plan.cert_file != NULL;
    o->plan.password = password_get(o, &t);
}
