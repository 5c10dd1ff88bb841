/* The command line of slotwire-loadgen. */
#pragma once
#include "ip_addr.h"
#include "load.h"

#define LOADGEN_ADDRESSES_MAX 8 /* each has its own ports: some 28,000 connections */
#define LOADGEN_PASSWORD_SIZE 1024

struct loadgen_options {
    const char *nic, *lcores, *mac, *ip_text;
    const char *json, *hdr;     /* paths, "-" or NULL */
    struct ip_addr ip, gateway; /* the gateway is all zero if there is none */
    unsigned prefix;
    unsigned lcore_count, mtu, vlan, addresses, packet_buffers;
    double seconds, warmup_s;
    bool huge, hold, await_replies;
    bool print;     /* only the plan is valid */
    bool kernel;    /* --nic kernel */
    bool is_device; /* the port is a PCI or VMBus device, or a bond of them */
    struct load_plan plan;
    char password[LOADGEN_PASSWORD_SIZE]; /* storage for plan.password */
};

/* Exits after --help and --version, and with a message and code 2 if an argument is invalid. */
void loadgen_options_parse(int argc, char **argv, struct loadgen_options *o);
