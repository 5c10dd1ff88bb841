#include "loadgen_options.h"
#include <errno.h>
#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "file_line.h"
#include "numbers.h"
#include "port_spec.h"
#include "version.h"

static const char usage[] =
    "Usage: slotwire-loadgen --nic PORT --ip ADDRESS/PREFIX --server ADDRESS\n"
    "                        [option ...]\n"
    "\n"
    "Loads one slotwire or Redis server with pipelined commands through DPDK, and\n"
    "prints the throughput and the latency of a pipeline. It needs a port of its own,\n"
    "prepared as for a node, and an unused IP address. slotwire doctor checks the\n"
    "host. Ctrl-C ends the run early.\n"
    "\n"
    "SET and --fill overwrite the keys from key:0000000 upwards, without a TTL. The\n"
    "generator follows no redirections: for a cluster node, give a command with a\n"
    "hash tag of one of its slots.\n"
    "\n"
    "The exit code is 1 after an error reply, a lost connection or a timeout, and 2\n"
    "for an invalid argument.\n"
    "\n"
    "  --nic PORT           As the node's nic directive, such as pci:0000:3b:00.0.\n"
    "  --ip ADDRESS/PREFIX  The generator's IPv4 or IPv6 address.\n"
    "  --server ADDRESS     The server's address, in the same family.\n"
    "  --port PORT          The server's port (default 6379).\n"
    "  --gateway ADDRESS    The router, for a server in another subnet.\n"
    "  --mtu BYTES          The MTU (default 1500).\n"
    "  --vlan ID            Tag the frames for this VLAN.\n"
    "  --mac ADDRESS        The MAC address (default: the port's own).\n"
    "  --lcores CPUS        A count, or a list of CPUs such as 2-5 (default 1-1).\n"
    "                       Each lcore polls one queue and uses a whole CPU.\n"
    "  --huge               Require hugepages. Otherwise only a NIC uses free ones.\n"
    "  --connections COUNT  Connections of all lcores together (default 50).\n"
    "  --addresses COUNT    Use up to 8 IPv4 addresses from --ip upwards, for more\n"
    "                       than 28,000 connections.\n"
    "  --pipeline COUNT     Commands in flight per connection (default 1).\n"
    "  --seconds SECONDS    The duration (default 5).\n"
    "  --command COMMAND    get (default), set, ping, or any command, such as\n"
    "                       'HSET hash:# field value', where # is a random number.\n"
    "  --keys COUNT         The number of keys, or of values of # (default 100000).\n"
    "  --value-bytes BYTES  The size of the values for SET (default 32).\n"
    "  --fill               Set every key once, and exit.\n"
    "  --timeout SECONDS    The limit for opening the connections, and for a wait\n"
    "                       without progress during --fill (default 60).\n"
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
    "      --server 192.0.2.10 --lcores 2-5 --connections 200 --pipeline 16\n";

/* The arguments that need further parsing. */
struct texts {
    const char *server, *gateway, *seconds, *command, *pass_file;
    bool askpass, help, version;
};

/* One of text, number and flag is set. */
struct option_row {
    const char *name;
    const char **text;
    unsigned *number, min, max;
    bool *flag;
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

static void option_store(const struct option_row *row, const char *value)
{
    uint64_t number;
    if (row->flag != NULL)
        *row->flag = true;
    else if (row->text != NULL)
        *row->text = value;
    else if (parse_u64(slice_str(value), &number) && number >= row->min && number <= row->max)
        *row->number = (unsigned)number;
    else
        usage_fail("--%s must be %u to %u, not '%s'", row->name, row->min, row->max, value);
}

static void arguments_read(int argc, char **argv, struct loadgen_options *o, struct texts *t)
{
    const struct option_row rows[] = {
        {"help", .flag = &t->help},
        {"version", .flag = &t->version},
        {"nic", .text = &o->nic},
        {"ip", .text = &o->ip_text},
        {"server", .text = &t->server},
        {"port", .number = &o->port, 1, 65535},
        {"gateway", .text = &t->gateway},
        {"mtu", .number = &o->mtu, 576, 9600},
        {"vlan", .number = &o->vlan, 0, 4094},
        {"mac", .text = &o->mac},
        {"lcores", .text = &o->lcores},
        {"huge", .flag = &o->huge},
        {"connections", .number = &o->connections, 1, 1000000},
        {"addresses", .number = &o->addresses, 1, LOADGEN_ADDRESSES_MAX},
        {"pipeline", .number = &o->plan.pipeline, 1, 1024},
        {"seconds", .text = &t->seconds},
        {"command", .text = &t->command},
        {"keys", .number = &o->plan.keys, 1, 9999999},
        {"value-bytes", .number = &o->plan.value_bytes, 0, 512u << 20},
        {"fill", .flag = &o->plan.fill},
        {"timeout", .number = &o->timeout_s, 1, 86400},
        {"hold", .flag = &o->plan.hold},
        {"user", .text = &o->plan.user},
        {"pass-file", .text = &t->pass_file},
        {"askpass", .flag = &t->askpass},
        {"tls", .flag = &o->plan.tls},
        {"cert", .text = &o->plan.cert_file},
        {"key", .text = &o->plan.key_file},
    };
    enum { FIRST = 256 }; /* above the short options */
    struct option longs[count_of(rows) + 1] = {0};
    for (unsigned i = 0; i < count_of(rows); i++)
        longs[i] = (struct option){rows[i].name, rows[i].flag == NULL, NULL, FIRST + (int)i};
    for (int c; (c = getopt_long(argc, argv, "h", longs, NULL)) != -1;) {
        if (c == '?')
            usage_fail("invalid arguments");
        option_store(&rows[c == 'h' ? 0 : c - FIRST], optarg);
    }
    if (optind < argc)
        usage_fail("unexpected argument '%s'", argv[optind]);
}

static void addresses_parse(struct loadgen_options *o, const struct texts *t)
{
    if (!ip_addr_parse(o->ip_text, &o->ip, &o->prefix))
        usage_fail("--ip must be an address such as 192.0.2.20/24, not '%s'", o->ip_text);
    bool is4 = ip_addr_is4(&o->ip);
    if (!ip_addr_parse(t->server, &o->server, NULL) || ip_addr_is4(&o->server) != is4)
        usage_fail("--server must be an address in the family of --ip, not '%s'", t->server);
    if (t->gateway != NULL &&
        (!ip_addr_parse(t->gateway, &o->gateway, NULL) || ip_addr_is4(&o->gateway) != is4))
        usage_fail("--gateway must be an address in the family of --ip, not '%s'", t->gateway);
    if (t->gateway == NULL && !ip_addr_prefix_equal(&o->ip, &o->server, o->prefix + (is4 ? 96 : 0)))
        usage_fail("%s is outside the subnet of --ip, and --gateway is missing", t->server);
    if (o->addresses > 1 && (!is4 || o->ip.b[15] + o->addresses > 256))
        usage_fail("--addresses needs IPv4 addresses that differ only in the last byte");
}

static void command_parse(const char *text, struct load_plan *plan)
{
    static const char *const words[] = {"get", "set", "ping"};
    plan->command = LOAD_WORDS;
    plan->words = text;
    for (unsigned i = 0; i < count_of(words); i++) {
        if (strcmp(words[i], text) == 0)
            plan->command = (enum load_command)i;
    }
    if (text[strspn(text, " ")] == '\0')
        usage_fail("--command is empty");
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
    /* cppcheck-suppress getpassCalled */
    const char *password = t->askpass ? getpass("Password: ") : getenv("SLOTWIRE_PASSWORD");
    if (password == NULL)
        password = getenv("REDISCLI_AUTH");
    return slice_str(password != NULL ? password : "");
}

void loadgen_options_parse(int argc, char **argv, struct loadgen_options *o)
{
    struct texts t = {.seconds = "5", .command = "get"};
    struct port_spec spec;
    char err[PORT_SPEC_ERROR_SIZE];
    *o = (struct loadgen_options){.lcores = "1-1",
                                  .mac = "",
                                  .port = 6379,
                                  .mtu = 1500,
                                  .connections = 50,
                                  .addresses = 1,
                                  .timeout_s = 60,
                                  .plan = {.pipeline = 1, .keys = 100000, .value_bytes = 32}};
    arguments_read(argc, argv, o, &t);
    if (t.help || t.version) {
        fputs(t.help ? usage : "slotwire-loadgen " SLOTWIRE_VERSION "\n", stdout);
        exit(0);
    }
    if (o->nic == NULL || o->ip_text == NULL || t.server == NULL)
        usage_fail("--nic, --ip and --server are required");
    if (!port_spec_parse(o->nic, &spec, err))
        usage_fail("%s", err);
    o->is_device = spec.kind == PORT_KIND_PCI || spec.kind == PORT_KIND_VMBUS;
    addresses_parse(o, &t);
    if (!parse_double(slice_str(t.seconds), &o->seconds) || o->seconds <= 0 || o->seconds >= 1e9)
        usage_fail("--seconds must be a positive number, not '%s'", t.seconds);
    command_parse(t.command, &o->plan);
    if (o->plan.fill && o->plan.hold)
        usage_fail("--fill and --hold exclude each other");
    if (o->plan.key_file != NULL && o->plan.cert_file == NULL)
        usage_fail("--key requires --cert; the number of keys is --keys");
    o->plan.tls |= o->plan.cert_file != NULL;
    o->plan.password = password_get(o, &t);
}
