/* Encodes responses that list partitions, including the size prefix and the header. */

typedef struct {
    uint8_t *start;
    size_t used;
    size_t room;
    int is_flexible;
} Response;

/* Ensures room for `size` more bytes. Returns 0 with an exception on failure. */
static int make_room(Response *response, size_t size)
{
    if (size <= response->room - response->used)
        return 1;
    size_t room = 2 * response->room + size;
    uint8_t *start = PyMem_Realloc(response->start, room);
    if (start == NULL) {
        PyErr_NoMemory();
        return 0;
    }
    response->start = start;
    response->room = room;
    return 1;
}

static inline void put_int(Response *response, int size, int64_t value)
{
    write_big(response->start + response->used, size, (uint64_t)value);
    response->used += (size_t)size;
}

static inline void put_bytes(Response *response, const void *bytes, size_t size)
{
    memcpy(response->start + response->used, bytes, size);
    response->used += size;
}

/* Writes a length or a count; -1 is null. It has `size` bytes unless the version is flexible. */
static inline void put_length(Response *response, int size, int64_t length)
{
    if (!response->is_flexible) {
        put_int(response, size, length);
        return;
    }
    uint64_t rest = (uint64_t)length + 1;
    for (; rest >= 0x80; rest >>= 7)
        put_int(response, 1, (int64_t)(rest | 0x80));
    put_int(response, 1, (int64_t)rest);
}

static inline void put_no_tags(Response *response)
{
    if (response->is_flexible)
        put_int(response, 1, 0);
}

/* The maximum size of the fixed fields of a topic, a partition or the response itself. */
enum { FIELDS_BYTES_MAX = 64 };

/* Writes the header after the size prefix, and reserves room for a short response. */
static int begin_response(Response *response, int is_flexible, int64_t correlation_id)
{
    *response = (Response){.is_flexible = is_flexible};
    if (!make_room(response, 4 * FIELDS_BYTES_MAX))
        return 0;
    put_int(response, 4, 0);
    put_int(response, 4, correlation_id);
    put_no_tags(response);
    return 1;
}

/* Writes a topic's name or id, and its number of partitions. */
static int put_topic(Response *response, const void *name, size_t size, int is_id, int64_t partitions)
{
    if (!make_room(response, size + FIELDS_BYTES_MAX))
        return 0;
    if (!is_id)
        put_length(response, 2, (int64_t)size);
    put_bytes(response, name, size);
    put_length(response, 4, partitions);
    return 1;
}
