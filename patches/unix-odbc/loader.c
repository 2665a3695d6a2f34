/* The ODBC functions that the hub calls. Each forwards to the system's unixODBC, or fails if that is not installed.
 * The linker names any function that is missing here. The parameter types are those of sql.h on 64-bit systems. */

#include <dlfcn.h>
#include <stdatomic.h>
#include <stddef.h>

#define SQL_ERROR (-1)

/* A failure is not cached, so unixODBC can be installed while the hub runs. */
static void *find(void *_Atomic *cached, const char *name) {
    void *function = *cached;
    if (!function) {
        void *library = dlopen("libodbc.so.2", RTLD_NOW | RTLD_LOCAL);
        *cached = function = library ? dlsym(library, name) : NULL;
    }
    return function;
}

#define FORWARD(name, parameters, arguments)                                     \
    __attribute__((visibility("hidden"))) short name parameters {                \
        static void *_Atomic cached;                                             \
        short(*function) parameters = (short(*) parameters)find(&cached, #name); \
        return function ? function arguments : SQL_ERROR;                        \
    }

FORWARD(SQLAllocHandle, (short a, void *b, void *c), (a, b, c))
FORWARD(SQLBindParameter, (void *a, unsigned short b, short c, short d, short e, unsigned long f, short g, void *h, long i, void *j),
        (a, b, c, d, e, f, g, h, i, j))
FORWARD(SQLCloseCursor, (void *a), (a))
FORWARD(SQLColumnsW, (void *a, void *b, short c, void *d, short e, void *f, short g, void *h, short i),
        (a, b, c, d, e, f, g, h, i))
FORWARD(SQLDisconnect, (void *a), (a))
FORWARD(SQLDriverConnectW, (void *a, void *b, void *c, short d, void *e, short f, void *g, unsigned short h),
        (a, b, c, d, e, f, g, h))
FORWARD(SQLEndTran, (short a, void *b, short c), (a, b, c))
FORWARD(SQLExecDirectW, (void *a, void *b, int c), (a, b, c))
FORWARD(SQLExecute, (void *a), (a))
FORWARD(SQLFetch, (void *a), (a))
FORWARD(SQLFreeHandle, (short a, void *b), (a, b))
FORWARD(SQLFreeStmt, (void *a, unsigned short b), (a, b))
FORWARD(SQLGetData, (void *a, unsigned short b, short c, void *d, long e, void *f), (a, b, c, d, e, f))
FORWARD(SQLGetDiagRecW, (short a, void *b, short c, void *d, void *e, void *f, short g, void *h), (a, b, c, d, e, f, g, h))
FORWARD(SQLGetInfoW, (void *a, unsigned short b, void *c, short d, void *e), (a, b, c, d, e))
FORWARD(SQLNumResultCols, (void *a, void *b), (a, b))
FORWARD(SQLParamData, (void *a, void *b), (a, b))
FORWARD(SQLPutData, (void *a, void *b, long c), (a, b, c))
FORWARD(SQLSetConnectAttrW, (void *a, int b, void *c, int d), (a, b, c, d))
FORWARD(SQLSetEnvAttr, (void *a, int b, void *c, int d), (a, b, c, d))
FORWARD(SQLSetStmtAttrW, (void *a, int b, void *c, int d), (a, b, c, d))
