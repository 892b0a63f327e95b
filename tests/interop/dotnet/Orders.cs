// An ASP.NET Core service whose output shows its timers, threads and random numbers.
using System.Buffers.Binary;
using System.Net.Sockets;

var app = WebApplication.Create(args);
var http = new HttpClient { BaseAddress = new Uri("http://api:8080") };

app.MapGet("/price", async () =>
{
    await Task.Delay(Random.Shared.Next(10, 100));
    return Random.Shared.Next(1000);
});
app.MapPost("/orders", async (Order order) =>
{
    var prices = await Task.WhenAll(http.GetStringAsync("/price"), http.GetStringAsync("/price"));
    var error = await AskForApiVersions();
    Console.WriteLine(
        $"order {order.Id}: error {error}, {string.Join(" + ", prices)}, {Guid.NewGuid()}, " +
        $"thread {Environment.CurrentManagedThreadId}, {DateTime.UtcNow:O}");
    return Results.Created();
});
app.Run("http://*:8080");

// Returns the broker's error code.
static async Task<short> AskForApiVersions()
{
    var address = Environment.GetEnvironmentVariable("KAFKA_BOOTSTRAP_SERVERS")!.Split(',')[0].Split(':');
    using var broker = new TcpClient();
    await broker.ConnectAsync(address[0], int.Parse(address[1]));
    await broker.GetStream().WriteAsync(new byte[] { 0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0 });
    var response = new byte[10];
    await broker.GetStream().ReadExactlyAsync(response);
    return BinaryPrimitives.ReadInt16BigEndian(response.AsSpan(8));
}

record Order(int Id);
