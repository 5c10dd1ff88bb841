/* CPU sets in the kernel's list format: "0-3,8". Pure. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define DOCTOR_CPUS_MAX 1024
#define DOCTOR_CPUS_TEXT 256

struct doctor_cpus {
    uint64_t bits[DOCTOR_CPUS_MAX / 64];
};

/* Stops at invalid syntax, and ignores CPUs from DOCTOR_CPUS_MAX up. */
void doctor_cpus_parse(struct doctor_cpus *cpus, const char *text);
/* Formats the set into text and returns text. Ranges that do not fit are omitted. */
const char *doctor_cpus_write(const struct doctor_cpus *cpus, char text[DOCTOR_CPUS_TEXT]);
bool doctor_cpus_have(const struct doctor_cpus *cpus, unsigned cpu);
void doctor_cpus_add(struct doctor_cpus *cpus, unsigned cpu);
unsigned doctor_cpus_count(const struct doctor_cpus *cpus);
struct doctor_cpus doctor_cpus_plus(const struct doctor_cpus *a, const struct doctor_cpus *b);
/* Returns the CPUs of a that are not in b. */
struct doctor_cpus doctor_cpus_minus(const struct doctor_cpus *a, const struct doctor_cpus *b);
