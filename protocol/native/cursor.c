/* Reads untrusted bytes: requests, batches and records.
 *
 * All bounds checks are here. Each function consumes its value if the cursor has all of it; otherwise it returns 0
 * or NULL, and the caller gives up. Other code reads only within ranges that these functions have returned.
 */

typedef struct {
    const uint8_t *at;
    const uint8_t *end;
} Cursor;

/* Consumes `size` bytes and returns their start. */
static inline const uint8_t *take(Cursor *cursor, int64_t size)
{
    const uint8_t *start = cursor->at;
    if (size < 0 || size > cursor->end - start)
        return NULL;
    cursor->at += size;
    return start;
}

/* Decodes a big-endian number from bytes that were already consumed. */
static inline uint64_t read_big(const uint8_t *at, int size)
{
    uint64_t value = 0;
#pragma GCC unroll 8 /* The compiler then finds the byte swap. */
    for (int i = 0; i < size; i++)
        value = value << 8 | at[i];
    return value;
}

static inline int64_t read_signed(const uint8_t *at, int size)
{
    int unused = 64 - 8 * size;
    return (int64_t)(read_big(at, size) << unused) >> unused;
}

static inline int take_int(Cursor *cursor, int size, int64_t *value)
{
    const uint8_t *at = take(cursor, size);
    if (at == NULL)
        return 0;
    *value = read_signed(at, size);
    return 1;
}

/* Reads a varint of at most `bits` bits. */
static inline int take_unsigned(Cursor *cursor, int bits, uint64_t *value)
{
    uint64_t result = 0;
    const uint8_t *at = cursor->at;
    for (int shift = 0; shift < bits; shift += 7) {
        if (at >= cursor->end)
            return 0;
        uint8_t byte = *at++;
        uint64_t part = byte & 0x7f;
        if (shift + 7 > bits && part >> (bits - shift))
            return 0;
        result |= part << shift;
        if (byte < 0x80) {
            *value = result;
            cursor->at = at;
            return 1;
        }
    }
    return 0;
}

/* Reads a zigzag varint, as used in records. */
static inline int take_varint(Cursor *cursor, int bits, int64_t *value)
{
    uint64_t result;
    if (!take_unsigned(cursor, bits, &result))
        return 0;
    *value = (int64_t)((result >> 1) ^ (~(result & 1) + 1));
    return 1;
}

/* Reads a length and that many bytes; -1 is null. */
static inline int take_nullable(Cursor *cursor, const uint8_t **start, int64_t *length)
{
    if (!take_varint(cursor, 32, length) || *length < -1)
        return 0;
    *start = take(cursor, *length < 0 ? 0 : *length);
    return *start != NULL;
}

/* Reads a length, and sets another cursor to that many bytes. */
static inline int take_part(Cursor *cursor, Cursor *part)
{
    int64_t length;
    if (!take_varint(cursor, 32, &length) || (part->at = take(cursor, length)) == NULL)
        return 0;
    part->end = cursor->at;
    return 1;
}
