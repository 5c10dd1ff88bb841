/* Splits a text file that a user may have saved with any editor into lines. Pure. */
#pragma once
#include "slice.h"

/* Removes the first line from *text, and returns it without its end and without a UTF-8 byte-order
 * mark. A line ends with LF, CRLF, CR or the end of the text. */
struct slice file_line_take(struct slice *text);
