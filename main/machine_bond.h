/* The INFO fields of a bond. */
#pragma once
#include <stdio.h>

struct machine;

/* Writes the bond's INFO fields, or nothing if the port is no bond. Any thread. */
void machine_bond_info(const struct machine *m, FILE *out);
